package producer

import (
	"context"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestEachReasonHasOneSeries(t *testing.T) {
	for name, c := range map[string]struct {
		report *protocolv1.FlowStats
		err    error
		want   []string
	}{
		"healthy":   {report: &protocolv1.FlowStats{}},
		"no report": {report: &protocolv1.FlowStats{DeadLetters: 1}, err: context.DeadlineExceeded},
		"a failing key, a hanging one and a schedule": {
			report: &protocolv1.FlowStats{
				Jobs: &protocolv1.JobCounts{FailingKeys: 1}, TroubledKeys: &protocolv1.TroubledKeys{HungWorker: "w"},
				ScheduleProblems: []*protocolv1.ScheduleProblem{{Name: "a", Invalid: "no such zone"}},
			},
			want: []string{"KeysFailing", "ScheduleInvalid"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			c.report.State = runtimeconfig.StateRunning
			c.report.QueueAvailable = true
			registry := prometheus.NewPedanticRegistry()
			registry.MustRegister(ProblemGauge(func(context.Context) (*protocolv1.FlowStats, error) { return c.report, c.err }))
			families, err := registry.Gather()
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, family := range families {
				for _, series := range family.GetMetric() {
					got = append(got, series.GetLabel()[0].GetValue())
				}
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("reasons (-want +got):\n%s", diff)
			}
		})
	}
}
