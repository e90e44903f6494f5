package console

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/client"
)

func TestBatchActionsFollowTheRoleAndTheOwner(t *testing.T) {
	for name, c := range map[string]struct {
		rights          client.Rights
		owner, disabled string
	}{
		"viewer":                     {client.Rights{}, "workpulling-submitter", "suspend suspend-dispatch retry close cancel"},
		"submitter":                  {client.Rights{Submit: true}, "workpulling-submitter", "suspend suspend-dispatch retry"},
		"submitter, another's batch": {client.Rights{Submit: true}, "workpulling-admin", "suspend suspend-dispatch retry close cancel"},
		"admin":                      {client.Rights{Submit: true, Manage: true, Suspend: true}, "shop", ""},
	} {
		page, _ := pagesWith("system:serviceaccount:shop:" + c.owner + "|may")["batches"].(batchesPage)
		page.Denied = denialsOf(answer[client.Rights]{Value: c.rights})
		if diff := cmp.Diff(c.disabled, disabledButtons(htmlOf(t, "batches", page))); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestOnlyABatchThatHasSucceededLooksSo(t *testing.T) {
	for name, c := range map[string]struct {
		state  string
		counts client.BatchCounts
		step   string
		badge  string
	}{
		"succeeded": {"complete", client.BatchCounts{Confirmed: 2}, "", `"badge OK">complete<`},
		"failed":    {"complete", client.BatchCounts{DeadLettered: 1, Dropped: 1}, "", `"badge Error">complete, 2 failed<`},
		"cancelled": {"complete", client.BatchCounts{Confirmed: 1, Cancelled: 1}, "", `"badge Warning">complete<`},
		"closed":    {"closed", client.BatchCounts{Confirmed: 1, Stored: 1}, "", `"badge running">running<`},

		"step succeeded": {"complete", client.BatchCounts{Confirmed: 2}, "confirmed", `"badge OK">complete<`},
		"step runs":      {"complete", client.BatchCounts{Confirmed: 2}, "stored", `"badge running">finishing<`},
		"step held":      {"complete", client.BatchCounts{Confirmed: 1, Cancelled: 1}, "held", `"badge Warning">held<`},
		"step failed":    {"complete", client.BatchCounts{Confirmed: 2}, "dead-lettered", `"badge Warning">held<`},
		"step cancelled": {"complete", client.BatchCounts{Confirmed: 2}, "cancelled", `"badge Warning">cancelled<`},
	} {
		row := flowPage{}.Row(client.Batch{State: c.state, Total: 2, Counts: c.counts, FinalStep: client.FinalStep{State: c.step}})
		if got := htmlOf(t, "batch-state", row); !strings.Contains(got, c.badge) {
			t.Errorf("%s: got %s, want %s", name, got, c.badge)
		}
	}
}
