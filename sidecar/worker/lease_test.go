package worker_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/fencing"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

// fakeLease is the pod's Lease, with the API server's version checks.
type fakeLease struct {
	mu     sync.Mutex
	record fencing.LeaseRecord
	writes int
	silent bool
}

var resource = schema.GroupResource{Group: "coordination.k8s.io", Resource: "leases"}

func (l *fakeLease) answer(do func() error) (fencing.LeaseRecord, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.silent {
		return fencing.LeaseRecord{}, errors.New("no answer")
	}
	if err := do(); err != nil {
		return fencing.LeaseRecord{}, err
	}
	return l.record, nil
}

func (l *fakeLease) Read(context.Context) (fencing.LeaseRecord, error) {
	return l.answer(func() error {
		if l.record.Version == "" {
			return apierrors.NewNotFound(resource, "lease")
		}
		return nil
	})
}

func (l *fakeLease) Create(_ context.Context, holder string, _ time.Duration) (fencing.LeaseRecord, error) {
	return l.answer(func() error {
		if l.record.Version != "" {
			return apierrors.NewAlreadyExists(resource, "lease")
		}
		l.set(holder, 1)
		return nil
	})
}

func (l *fakeLease) Hold(_ context.Context, holder string, _ time.Duration, seen fencing.LeaseRecord) (fencing.LeaseRecord, error) {
	return l.answer(func() error {
		switch {
		case l.record.Version == "":
			return apierrors.NewNotFound(resource, "lease")
		case l.record.Version != seen.Version:
			return apierrors.NewConflict(resource, "lease", errors.New("another version"))
		case l.record.Holder == holder:
			l.set(holder, l.record.Transitions)
		default:
			l.set(holder, l.record.Transitions+1)
		}
		return nil
	})
}

func (l *fakeLease) set(holder string, transitions int32) {
	l.writes++
	l.record = fencing.LeaseRecord{UID: "lease", Version: fmt.Sprint(l.writes), Holder: holder, Transitions: transitions}
}

func (l *fakeLease) change(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
}

func (l *fakeLease) holder() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.record.Holder
}

// startWithLease starts a worker that keeps a Lease, and renews it every second.
func startWithLease(t *testing.T, l *fakeLease) *rig {
	t.Helper()
	return start(t, func(r *rig, _ *transporttest.Authority) {
		r.Options.Lease = l
		r.document.LeaseRenewSec = 1
	})
}

func TestAWorkerHoldsItsLeaseBeforeItBinds(t *testing.T) {
	l := &fakeLease{}
	r := startWithLease(t, l)
	testkit.Eventually(t, "the worker is bound", func() bool { return r.status(t).GetRegistered() })
	if want := fencing.HolderOf(r.Options.Incarnation); l.holder() != want {
		t.Errorf("%q holds the Lease while the worker is bound, want %q", l.holder(), want)
	}
	testkit.Eventually(t, "the Lease is renewed", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.writes > 2
	})
}

// An unreachable API server stops no job.
func TestAWorkerWorksWithoutTheAPIServer(t *testing.T) {
	l := &fakeLease{silent: true}
	r := startWithLease(t, l)
	r.flow.submit(t, "a")
	testkit.Eventually(t, "the job is done", func() bool { return r.flow.stats(t).Confirmed == 1 })
	l.change(func() { l.silent = false })
	testkit.Eventually(t, "the Lease is held once the API server answers", func() bool { return l.holder() != "" })
	l.change(func() { l.silent = true })
	r.flow.submit(t, "b")
	testkit.Eventually(t, "another job is done", func() bool { return r.flow.stats(t).Confirmed == 2 })
}

// A process that has lost its Lease exits with the reason.
func TestAnIncarnationThatIsOverEnds(t *testing.T) {
	for name, c := range map[string]struct {
		end  func(l *fakeLease)
		want string
	}{
		"another process of the pod": {func(l *fakeLease) { l.set(podUID+"/another", l.record.Transitions+1) }, "another process of this pod"},
		"the Lease is deleted":       {func(l *fakeLease) { l.record = fencing.LeaseRecord{} }, "deleted"},
	} {
		t.Run(name, func(t *testing.T) {
			l := &fakeLease{}
			r := startWithLease(t, l)
			testkit.Eventually(t, "the Lease is held", func() bool { return l.holder() != "" })
			l.change(func() { c.end(l) })
			select {
			case err := <-r.ended:
				r.ended <- nil // for the end of the rig
				if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "incarnation of the worker is over") {
					t.Errorf("the process ended with %v", err)
				}
			case <-time.After(testkit.Timeout):
				t.Fatal("the process goes on")
			}
		})
	}
}

// A process that has lost its Lease finishes its running job, but does not wait for an unbound flow.
func TestAnIncarnationThatIsOverWaitsForNoSettlement(t *testing.T) {
	l := &fakeLease{}
	r := start(t, func(r *rig, _ *transporttest.Authority) {
		r.Options.Lease = l
		r.document.LeaseRenewSec = 1
		r.app.hold = make(chan struct{})
		r.StopTimeout = 2 * testkit.Timeout
	})
	r.flow.submit(t, "a")
	testkit.Eventually(t, "the job runs", func() bool { return r.app.started("a") == 1 })
	l.change(func() { l.record = fencing.LeaseRecord{} })
	r.flow.IncarnationOver(podUID, r.Options.Incarnation.BootNonce, "its Lease was deleted")
	testkit.Eventually(t, "the process drains", func() bool { return r.status(t).GetDraining() })
	select {
	case err := <-r.ended:
		t.Fatalf("the process ended while the job ran: %v", err)
	case <-time.After(time.Second):
	}
	close(r.app.hold)
	select {
	case err := <-r.ended:
		r.ended <- nil // for the end of the rig
		if err == nil || !strings.Contains(err.Error(), "deleted") {
			t.Errorf("the process ended with %v", err)
		}
	case <-time.After(testkit.Timeout):
		t.Fatal("the process waits for a flow that does not listen")
	}
}
