package worker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/fencing"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/sidecar/telemetry"
)

// firstLeaseTimeout bounds how long a dial waits for the Lease, and so how much a silent API server
// delays it. A producer that sees a worker before its Lease must ask the API server, and turns the
// worker away for seconds.
const firstLeaseTimeout = 2 * time.Second

// supersededCheckInterval is the longest that run sleeps, so that it notices when a producer refuses
// this process as superseded.
const supersededCheckInterval = 5 * time.Second

// errIncarnationOver ends a process that has lost the Lease. The kubelet starts the next one, which
// acquires it again.
var errIncarnationOver = errors.New("this incarnation of the worker is over")

// Lease accesses the pod's Lease. Hold acquires or renews it, unless it has changed since seen.
type Lease interface {
	Read(ctx context.Context) (fencing.LeaseRecord, error)
	Create(ctx context.Context, holder string, duration time.Duration) (fencing.LeaseRecord, error)
	Hold(ctx context.Context, holder string, duration time.Duration, seen fencing.LeaseRecord) (fencing.LeaseRecord, error)
}

// leaseKeeper holds the pod's Lease for this process. fencing.Tenure decides each step, and the keeper
// makes the calls to the API server.
type leaseKeeper struct {
	log    logr.Logger
	lease  Lease
	holder string
	clock  clock.WithTicker
	// interval is how often the Lease is renewed.
	interval func() time.Duration
	// boundInterval replaces interval while bound is true, if it is longer.
	boundInterval func() time.Duration
	bound         func() bool
	wakeUp        chan struct{} // ends a sleep
	// superseded reports whether a producer considers another process of this pod to be newer.
	superseded    func() bool
	recheckedAt   fencing.Now
	attempted     chan struct{} // closed when the Lease is held or the API server has failed once
	attemptedOnce sync.Once

	tenure      *fencing.Tenure
	began       time.Time
	failing     bool
	held        atomic.Bool
	transitions atomic.Int32  // incarnations that have held the Lease
	failures    atomic.Uint64 // failed calls to the API server
	writes      atomic.Uint64
}

// newLeaseKeeper returns nil if the pod has no Lease.
func (s *Sidecar) newLeaseKeeper() (*leaseKeeper, error) {
	document, lease := s.initial.Value, s.options.Lease
	if lease == nil {
		if s.options.APIDir == "" {
			return nil, nil //nolint:nilnil // a worker outside of a cluster has no Lease
		}
		if _, err := os.Stat(filepath.Join(s.options.APIDir, "token")); err != nil {
			return nil, nil //nolint:nilerr,nilnil // nor has it a token for the API server
		}
		podLease, err := fencing.NewWorkerLeaseFromFiles(s.options.APIDir, fencing.WorkerPod{
			Namespace: document.Namespace, Pool: document.Pool, Name: s.options.PodName, UID: s.options.Incarnation.PodUID,
		})
		if err != nil {
			return nil, fmt.Errorf("preparing the Lease: %w", err)
		}
		lease = podLease
	}
	interval := func() time.Duration {
		return time.Duration(s.document.Load().Value.LeaseRenewSec) * time.Second
	}
	k := &leaseKeeper{
		log: s.options.Log.WithName("lease"), lease: lease, holder: fencing.HolderOf(s.options.Incarnation), clock: clock.RealClock{}, interval: interval,
		wakeUp: make(chan struct{}, 1), attempted: make(chan struct{}), superseded: s.refusedAsSuperseded, bound: s.boundToAllFlows,
		boundInterval: func() time.Duration { return time.Duration(s.document.Load().Value.LeaseRenewBoundSec) * time.Second },
		tenure:        fencing.NewTenure(s.options.Incarnation, interval(), rand.Float64),
	}
	k.began = k.clock.Now()
	telemetry.RegisterLease(s.registry, k.held.Load, k.transitions.Load, k.writes.Load, k.failures.Load)
	return k, nil
}

// boundToAllFlows reports whether the worker is registered with the producers of all its flows.
func (s *Sidecar) boundToAllFlows() bool {
	return !slices.ContainsFunc(s.worker.Status().Flows, func(f delivery.ConsumerStatus) bool { return !f.Registered })
}

// refusedAsSuperseded reports whether a producer's latest refusal was that another process of this pod
// has replaced this one.
func (s *Sidecar) refusedAsSuperseded() bool {
	return slices.ContainsFunc(s.worker.Status().Flows, func(f delivery.ConsumerStatus) bool {
		return strings.HasPrefix(f.LastRefusal, string(protocol.RefusedSuperseded)+":")
	})
}

// wake makes run read the intervals again. It does not block.
func (k *leaseKeeper) wake() {
	select {
	case k.wakeUp <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// awaitFirstAttempt waits until the Lease is held or a call has failed, for at most firstLeaseTimeout.
// A nil keeper returns at once.
func (k *leaseKeeper) awaitFirstAttempt(ctx context.Context) {
	if k == nil {
		return
	}
	timer := k.clock.NewTimer(firstLeaseTimeout)
	defer timer.Stop()
	select {
	case <-k.attempted:
	case <-timer.C():
	case <-ctx.Done():
	}
}

// run acquires and renews the Lease. It returns why the Lease was lost, or "" when ctx ends.
func (k *leaseKeeper) run(ctx context.Context) (reason string) {
	for ctx.Err() == nil {
		interval := k.interval()
		k.tenure.Reconfigure(k.now(), k.renewInterval(interval))
		k.recheckIfSuperseded(interval)
		step, wait := k.tenure.Next(k.now())
		switch step {
		case fencing.TenureEnd:
			k.held.Store(false)
			return k.tenure.Over()
		case fencing.TenureRest:
			k.sleep(ctx, min(wait, supersededCheckInterval))
		default:
			k.callAPI(ctx, step, runtimeconfig.LeaseDuration(interval))
		}
	}
	return ""
}

// renewInterval returns the longer boundInterval while the worker is bound, or in its first interval,
// which it has for binding. After a failed call, it returns interval.
func (k *leaseKeeper) renewInterval(interval time.Duration) time.Duration {
	if !k.tenure.Failing() && (k.now() < interval || k.bound()) {
		return max(interval, k.boundInterval())
	}
	return interval
}

// recheckIfSuperseded schedules an early read of the Lease if a producer says that this process was
// replaced. The rate is limited, so that a whole pool doing so does not overload the API server.
func (k *leaseKeeper) recheckIfSuperseded(interval time.Duration) {
	if !k.tenure.Held() || !k.superseded() || k.now()-k.recheckedAt < max(supersededCheckInterval, interval/8) {
		return
	}
	k.recheckedAt = k.now()
	k.tenure.Poke(k.now())
}

// callAPI reads or writes the Lease as step says, and passes the result to the tenure.
func (k *leaseKeeper) callAPI(ctx context.Context, step fencing.TenureStep, duration time.Duration) {
	var record fencing.LeaseRecord
	var err error
	switch step {
	case fencing.TenureRead:
		record, err = k.lease.Read(ctx)
	case fencing.TenureCreate:
		record, err = k.lease.Create(ctx, k.holder, duration)
	default:
		record, err = k.lease.Hold(ctx, k.holder, duration, k.tenure.Seen())
	}
	if ctx.Err() != nil {
		return // a cancelled call says nothing about the Lease
	}
	if step == fencing.TenureRead {
		k.tenure.Read(k.now(), record, err)
	} else {
		k.tenure.Wrote(k.now(), record, err)
	}
	k.recordResult(step, err)
}

// recordResult updates the metrics, logs changes of state, and ends awaitFirstAttempt.
func (k *leaseKeeper) recordResult(step fencing.TenureStep, err error) {
	if err == nil && step != fencing.TenureRead {
		k.writes.Add(1)
	}
	k.transitions.Store(k.tenure.Transitions())
	held := k.tenure.Held()
	wasHeld := k.held.Swap(held)
	if held && !wasHeld {
		k.log.Info("Holding the Lease of this pod", "incarnation", k.tenure.Transitions(), "renewing", k.interval().String())
	}
	failing := k.tenure.Failing()
	if failing {
		k.failures.Add(1)
	}
	if failing != k.failing {
		k.failing = failing
		if failing {
			k.log.Info("Cannot read or write the pod's Lease; jobs continue", "step", string(step), "error", err.Error())
		} else {
			k.log.Info("The pod's Lease is reachable again")
		}
	}
	if failing || held || k.tenure.Over() != "" {
		k.attemptedOnce.Do(func() { close(k.attempted) })
	}
}

func (k *leaseKeeper) sleep(ctx context.Context, wait time.Duration) {
	timer := k.clock.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C():
	case <-k.wakeUp:
	case <-ctx.Done():
	}
}

func (k *leaseKeeper) now() fencing.Now { return k.clock.Since(k.began) }

// holdLease holds the Lease until ctx ends. If the Lease is lost, it lets a drain in progress
// continue. Otherwise it drains and returns errIncarnationOver, which ends the process. The next
// process takes over the running jobs, but not the outcomes that this one could not send.
func (s *Sidecar) holdLease(ctx context.Context) error {
	reason := s.leaseKeeper.run(ctx)
	if reason == "" {
		return nil
	}
	if s.worker.Status().Draining {
		s.options.Log.Info("The Lease is lost while the worker drains, which goes on", "reason", reason)
	}
	for s.worker.Status().Draining { // if the drain is lifted, exit: this incarnation cannot bind again
		if !backoff.Sleep(ctx, drainPollInterval) {
			return nil
		}
	}
	s.options.Log.Error(errIncarnationOver, "Taking no more jobs and ending", "reason", reason)
	s.drainAndWait(ctx, s.nothingToDeliver)
	return fmt.Errorf("%w: %s", errIncarnationOver, reason)
}

// nothingToDeliver reports whether no job runs and no bound flow awaits an outcome. Unbound flows do
// not count, because a process that has lost the Lease cannot bind again.
func (s *Sidecar) nothingToDeliver() bool {
	status := s.worker.Status()
	return status.Running == 0 && !slices.ContainsFunc(status.Flows, func(f delivery.ConsumerStatus) bool {
		return f.Registered && f.Unsettled > 0
	})
}
