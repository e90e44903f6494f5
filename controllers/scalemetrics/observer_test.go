package scalemetrics

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/runtime"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
)

// An observer sees every flow and pool there is, of all namespaces, with what the producers reported.
func TestTheObserver(t *testing.T) {
	scheme := runtime.NewScheme()
	if err := v1alpha1.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	s := newStage().reported("orders", 7, nil).flow("returns").pool("packers", 2, orders).pool("others", 1, []string{"returns"})
	elsewhere := s.world.Pools[1]
	elsewhere.Namespace = "elsewhere"
	s.world.Pools = append(s.world.Pools, elsewhere)
	objects := fake.NewClientBuilder().WithScheme(scheme)
	for i := range s.world.Flows {
		objects.WithObjects(&s.world.Flows[i])
	}
	for i := range s.world.Pools {
		objects.WithObjects(&s.world.Pools[i])
	}
	observer := &Observer{Objects: objects.Build(), Report: s.world.Report, Clock: clocktesting.NewFakePassiveClock(noon)}
	got, err := observer.Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(s.world.Snapshot(), got); diff != "" || len(got) != 5 {
		t.Errorf("%d subjects; -want +got:\n%s", len(got), diff)
	}
	if desired, err := got.Value(poolOf("packers"), autoscale.Desired); desired != 4 || err != nil {
		t.Errorf("%d, %v", desired, err)
	}
}

// Whoever waits is told of the next change, and of that one alone.
func TestSignal(t *testing.T) {
	var s autoscale.Signal
	s.Set()
	first, second := s.Changed(), s.Changed()
	select {
	case <-first:
		t.Error("a change of before is told")
	default:
	}
	s.Set()
	<-first
	<-second
	select {
	case <-s.Changed():
		t.Error("the change is told twice")
	default:
	}
}
