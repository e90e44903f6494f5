package cli

import (
	"context"
	"testing"

	"github.com/workpulling/workpulling/client"
)

func TestADisplayedGroupNamesOneStoredGroup(t *testing.T) {
	const failed, rejected = "the handler answered 500; response: ", "the handler answered 422; response: "
	reasons := []string{failed + "a", failed + "b", rejected + "b", "c", rejected + "c"}
	onePerPage := func(_ context.Context, filter client.DeadLetterFilter, after int64, _ int) (page client.Page[client.DeadLetter], _ error) {
		if reasons[after] == filter.Group {
			page.Items = make([]client.DeadLetter, 1)
		}
		page.Next = (after + 1) % int64(len(reasons))
		return page, nil
	}
	groups := make([]client.DeadLetterBreakdown, len(reasons))
	for i, reason := range reasons {
		groups[i].Reason = reason
	}
	for i, row := range listGroups(groups)[1:] {
		filter := client.DeadLetterFilter{Group: row[1]}
		if err := resolveGroup(t.Context(), &filter, onePerPage); err != nil || filter.Group != reasons[i] {
			t.Errorf("%q selects %q, want %q; error %v", row[1], filter.Group, reasons[i], err)
		}
	}
	if err := resolveGroup(t.Context(), &client.DeadLetterFilter{Group: "b"}, onePerPage); err == nil {
		t.Error("a name of two groups is accepted")
	}
}
