package client

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/testkit/problemtest"
)

func TestListAndDetailShowEveryProblem(t *testing.T) {
	for _, report := range problemtest.TroubledReports() {
		detail := healthy()
		detail.report.Problems = flowstate.FlowOf("shop", detail.flow).Problems(report.Stats)
		stored := &detail.flow.Status
		for _, p := range detail.report.Problems {
			stored.Problems = append(stored.Problems, p.ToAPI())
		}
		list := detail
		list.report = nil
		for view, o := range map[string]observation{"list": list, "detail": detail} {
			first, others := o.diagnose()
			var got []string
			for _, d := range append([]Diagnosis{first}, others...) {
				got = append(got, d.Reason+d.Job+d.Key+d.Worker)
			}
			if diff := cmp.Diff(report.Want, got); diff != "" {
				t.Errorf("%s (-want +got):\n%s", view, diff)
			}
		}
	}
}
