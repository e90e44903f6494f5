package flow

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/testkit/problemtest"
	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestStatusShowsEveryProblem(t *testing.T) {
	for _, report := range problemtest.TroubledReports() {
		report.Stats.Level = protocol.Level
		o := serving().reporting(report.Stats)
		o.flow.Spec.Keys = &v1alpha1.KeysSpec{Ordering: v1alpha1.OrderingStrict}
		o.flow.Spec.Callback.URL = "http://receiver"
		status, _ := makeStatus(o, plan{}, applied{})
		o.flow.Status = status
		checkProblems(t, status)
		var got []string
		for _, p := range status.Problems {
			got = append(got, p.Reason+p.Job+p.Key+p.Worker)
			c, _ := o.lastTold(flowstate.ConditionOf(p.Reason))
			if !c.Problem.Found() {
				t.Errorf("%v: the condition of %s is %+v", report.Want, p.Reason, c)
			}
		}
		if diff := cmp.Diff(report.Want, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}

		o.stats = flowstats.Snapshot{}
		restarted, _ := makeStatus(o, plan{}, applied{})
		if diff := cmp.Diff(status.Problems, restarted.Problems); diff != "" {
			t.Errorf("a restart of the operator changes the problems:\n%s", diff)
		}
	}
}

func TestProblemsFitTheSchema(t *testing.T) {
	o := serving()
	for _, report := range problemtest.TroubledReports() {
		proto.Merge(o.stats.Stats, report.Stats)
	}
	o.stats.Stats.TimingOutJob = strings.Repeat("x", 2000)
	status, _ := makeStatus(o, plan{}, applied{})
	if len(status.Problems) != maxProblems {
		t.Errorf("there are %d problems", len(status.Problems))
	}
	for _, p := range status.Problems {
		if max(len(p.Cause), len(p.Remedy), len(p.Job)) > 1024 {
			t.Errorf("%s is too long", p.Reason)
		}
	}
}
