package worker

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/fencing"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// ownLease is a Lease that only one process writes.
type ownLease struct {
	Lease
	duration atomic.Int64
}

func (*ownLease) Read(context.Context) (fencing.LeaseRecord, error) {
	return fencing.LeaseRecord{Version: "1"}, nil
}

func (l *ownLease) Hold(_ context.Context, holder string, duration time.Duration, _ fencing.LeaseRecord) (fencing.LeaseRecord, error) {
	l.duration.Store(int64(duration))
	return fencing.LeaseRecord{Version: "2", Holder: holder}, nil
}

func TestABoundWorkerRenewsItsLeaseRarely(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		interval := runtimeconfig.LeaseInterval(1)
		var bound atomic.Bool
		self, lease := protocol.Incarnation{PodUID: "pod", BootNonce: "boot"}, &ownLease{}
		keeper := &leaseKeeper{
			log: logr.Discard(), lease: lease, holder: fencing.HolderOf(self), clock: clock.RealClock{}, began: time.Now(),
			interval: func() time.Duration { return interval }, boundInterval: func() time.Duration { return runtimeconfig.BoundLeaseInterval(interval) },
			bound:      bound.Load,
			superseded: func() bool { return false }, attempted: make(chan struct{}), tenure: fencing.NewTenure(self, interval, func() float64 { return 0.5 }),
		}
		time.AfterFunc(time.Millisecond, func() { keeper.run(t.Context()) })
		writesIn := func(d time.Duration) uint64 {
			before := keeper.writes.Load()
			<-time.After(d)
			synctest.Wait()
			return keeper.writes.Load() - before
		}
		if n := writesIn(interval - time.Second); n != 1 {
			t.Errorf("%d writes before the first binding, want the one that acquires the Lease", n)
		}
		bound.Store(true)
		if n := writesIn(time.Hour); n != 7 {
			t.Errorf("%d renewals in an hour while bound, want 7", n)
		}
		if got, want := time.Duration(lease.duration.Load()), runtimeconfig.LeaseDuration(interval); got != want {
			t.Errorf("the Lease lasts %s, want %s: the operator waits that long for an unbound worker", got, want)
		}
		bound.Store(false)
		if n := writesIn(supersededCheckInterval + interval); n == 0 {
			t.Error("no renewal in the first interval without a binding")
		}
		if n := writesIn(time.Hour); n < 100 {
			t.Errorf("%d renewals in an hour while unbound, want one every %s", n, interval)
		}
	})
}
