package flowstate

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestResultsThatAFinalStepNeedsAreReportedBeforeTheyGo(t *testing.T) {
	got := Flow{Name: "shop"}.evictedResults(&protocolv1.FlowStats{ResultsAtRisk: "ann|may"}).Message()
	const want = `the results are near spec.results.maxBytes, where the oldest are removed, and the final step of batch "ann|may" fails if it loses one; ` +
		"raise that limit, or let that step end; see what it waits for with `workpulling batches status shop 'ann|may'`"
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAnIncompleteBatchIsResumedByItsName(t *testing.T) {
	got := Flow{Name: "shop"}.incompleteBatch(&protocolv1.FlowStats{IncompleteBatch: "ann|may", IncompleteBatches: 1}).Message()
	for _, want := range []string{`with "may" as resume`, "`workpulling batches cancel shop 'ann|may'`"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}
