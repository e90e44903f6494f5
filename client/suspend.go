package client

import (
	"context"
	"time"

	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/internal/kube/access"
)

// suspendTimeout covers a kubelet that updates the producer's configuration only periodically.
const suspendTimeout = 2 * time.Minute

// SuspendDispatch is like Suspend, but the flow stores new jobs while its backlog has room. It
// returns when the producer stores jobs and starts none, or ErrUnsupported if the CRD is too old.
func (f *Flow) SuspendDispatch(ctx context.Context) error {
	if err := f.client.backend.suspendDispatch(ctx, f.name, f.awaitSuspendedDispatch); err != nil {
		return err
	}
	return f.awaitReport(ctx, func(r report) bool { return !r.IntakeClosed },
		errorf(ErrUnavailable, "flow %s starts no job, but still refuses new ones; check that it is not being deleted, and that the operator is running", f.name))
}

func (f *Flow) report(ctx context.Context) (report, error) {
	return fetch[report](ctx, f, request{role: access.Viewer, path: "status", timeout: statusTimeout})
}

// awaitSuspendedDispatch asks the producer, because the change takes a while to reach it.
func (f *Flow) awaitSuspendedDispatch(ctx context.Context) error {
	return f.awaitReport(ctx, func(r report) bool { return ptr.Deref(r.SuspendDispatch, false) },
		errorf(ErrUnavailable, "spec.suspendDispatch of flow %s is set, but its producer has not confirmed that, so jobs may still start; "+
			"check that the producer and the operator are running", f.name))
}

func (f *Flow) awaitReport(ctx context.Context, shows func(report) bool, timedOut error) error {
	clock := f.client.clock
	for start := clock.Now(); clock.Since(start) < suspendTimeout; {
		if r, err := f.report(ctx); err == nil && shows(r) {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-clock.After(time.Second):
		}
	}
	return timedOut
}
