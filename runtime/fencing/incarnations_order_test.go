package fencing

import (
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	clocktesting "k8s.io/utils/clock/testing"
)

// withoutLeases watches a namespace that has none, and notes which incarnations it calls over.
func withoutLeases(recalled map[string]sight, over *[]string) *incarnations {
	client := dynamicfake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), map[schema.GroupVersionResource]string{leases: "LeaseList"})
	return newIncarnations(&Options{
		Namespace: "shop", Clock: clocktesting.NewFakeClock(time.Now()), OnIncarnationOver: func(_, boot, _ string) { *over = append(*over, boot) },
	}, client, recalled, func(time.Duration) {})
}

func leaseOfBoot(boot string) LeaseRecord {
	return LeaseRecord{UID: "of-" + boot, Holder: "pod/" + boot, Transitions: 1}
}

func TestALeaseNewerThanTheListIsNotDeleted(t *testing.T) {
	var over []string
	i := withoutLeases(map[string]sight{"pod": {UID: "of-a", Boot: "a", Transitions: 1}}, &over)
	var watching sync.WaitGroup
	watching.Go(func() { i.informer.RunWithContext(t.Context()) })
	t.Cleanup(watching.Wait)
	i.take("pod", leaseOfBoot("b"), lookFound)
	i.compare(t.Context())
	if diff := cmp.Diff([]string{"a"}, over); diff != "" {
		t.Errorf("over (-want +got):\n%s", diff)
	}
}

func TestAWatchThatIsBehindDisplacesNoHolder(t *testing.T) {
	var over []string
	i := withoutLeases(nil, &over)
	i.take("pod", leaseOfBoot("b"), lookFound)
	i.take("pod", leaseOfBoot("a"), notLooked)
	i.deleted("pod", "of-a")
	i.take("pod", leaseOfBoot("b"), notLooked)
	if len(over) != 0 {
		t.Fatalf("over while the watch caught up: %v", over)
	}
	i.take("pod", leaseOfBoot("c"), notLooked)
	if diff := cmp.Diff([]string{"b"}, over); diff != "" {
		t.Errorf("over after that (-want +got):\n%s", diff)
	}
}
