package fencing

import (
	"sync"

	"k8s.io/apimachinery/pkg/watch"
	clienttesting "k8s.io/client-go/testing"
)

// LeasesSeen says whether the API server has told of every Lease.
func (g *Guard) LeasesSeen() bool { return g.incarnations.informer.HasSynced() }

// Watched returns a channel that is closed when a resource of a fake is first watched. A test waits for it before it changes anything: between
// the list and the watch a fake loses deletions, and its reactors have no lock.
func Watched(fake *clienttesting.Fake, objects clienttesting.ObjectTracker, resource string) <-chan struct{} {
	watched := make(chan struct{})
	tell := sync.OnceFunc(func() { close(watched) })
	fake.PrependWatchReactor(resource, func(action clienttesting.Action) (bool, watch.Interface, error) {
		defer tell()
		events, err := objects.Watch(action.GetResource(), action.GetNamespace())
		return true, events, err
	})
	return watched
}
