package flowstats

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"
	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestProducerLearnsOnlyOfItsOwnWorkers(t *testing.T) {
	clock := clocktesting.NewFakeClock(time.Now())
	r := NewRegistry(clock, time.Second)
	failure := WorkerFailure{Problem: flowstate.New("Reason", "cause", "remedy"), At: clock.Now().Add(-time.Second)}
	for _, name := range []string{"a", "b"} {
		flow := types.NamespacedName{Name: name}
		r.Accept(flow, &protocolv1.FlowStats{})
		r.SetWorkerFailures(flow, "pool", map[string]WorkerFailure{name + "1": failure, name + "2": failure})
	}
	want := []*protocolv1.WorkerFailure{{PodUid: "a1", Cause: "cause", Remedy: "remedy", AgeMilliseconds: 1000}}
	if diff := cmp.Diff(want, r.workerFailures(types.NamespacedName{Name: "a"}, []string{"a1", "b1"}), protocmp.Transform()); diff != "" {
		t.Errorf("failures (-want +got):\n%s", diff)
	}
}
