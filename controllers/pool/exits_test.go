package pool

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestAnEvictedWorkerThatIgnoresSIGTERMIsNamed(t *testing.T) {
	const excused, named = "needs no action", "make the app exit on SIGTERM"
	type step struct {
		at   time.Duration
		jobs int32
		// unbound means that the producer does not report the worker, and gone that its pod is gone.
		unbound, gone bool
		want          string
	}
	for name, story := range map[string][]step{
		"idle": {
			{want: excused}, {at: exitTime - time.Second, want: excused}, {at: exitTime, want: named},
			{at: time.Hour, unbound: true, want: named}, {at: time.Hour + time.Minute, gone: true, want: named},
		},
		"exits in time":     {{want: excused}, {at: time.Minute, gone: true, want: excused}},
		"may hold outcomes": {{want: excused}, {at: time.Minute, unbound: true, want: excused}},
		"after a long job": {
			{jobs: 1, want: excused}, {at: time.Minute, jobs: 1, want: excused},
			{at: time.Hour, want: excused}, {at: time.Hour + exitTime, want: named},
		},
	} {
		t.Run(name, func(t *testing.T) {
			state := poolState{failures: workerFailures{}}
			for _, s := range story {
				o := observed(snapshotOf(1, make1("a").terminating(), make1("b")))
				o.now, o.failures = time.Unix(1e9, 0).Add(s.at), state.failures
				pod := o.snapshot.Workers[0].pod
				pod.DeletionTimestamp = new(metav1.Unix(2e9, 0))
				pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Reason: "EvictionByEvictionAPI"}}
				o.flows[0].stats = flowstats.Snapshot{Connected: true, Stats: &protocolv1.FlowStats{}}
				if s.gone {
					o.snapshot.Workers = o.snapshot.Workers[1:]
				} else if !s.unbound {
					o.flows[0].stats.Stats.Workers = []*protocolv1.BoundWorker{{PodUid: "a", InFlight: s.jobs}}
				}
				o.observeReportedWork()
				state.exitingSince = o.observeExits(state.exitingSince)
				o.failures.update(o)
				status, _ := makeStatus(o, flowstate.Problem{})
				problems := flowstate.OfStatus(status.Problems)
				if len(problems) != 1 || !strings.Contains(problems[0].Remedy, s.want) || problems[0].Severity != v1alpha1.SeverityWarning {
					t.Errorf("after %s the problems are %+v, want a warning with %q", s.at, problems, s.want)
				}
			}
		})
	}
}
