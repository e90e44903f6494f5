package endpoint

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/settings"
)

// Recover restarts a flow after a terminal failure, with a new Controller that loads the queue
// under the next epoch (G-163, B-237). Producer streams stay open, and workers reconnect. It does
// nothing unless the flow has failed.
func (p *Producer) Recover() {
	p.loop.post(func() {
		if p.failure == nil || p.stopping {
			return
		}
		p.log.Info("starting anew after a terminal failure", "stage", p.failure.Stage)
		p.failure = nil
		p.startController()
	})
}

// Reload replaces the Controller with one that loads the queue again, as an import requires. Once
// it has returned nil, results of earlier queue operations are ignored. Workers reconnect. A flow
// that has failed keeps waiting for Recover.
func (p *Producer) Reload(ctx context.Context) error {
	return p.loop.call(ctx, func() {
		if p.failure == nil && !p.stopping {
			p.startController()
		}
	})
}

// startController starts a new Controller. Results of the previous one's operations are ignored.
func (p *Producer) startController() {
	p.incarnation++
	p.forgetUnwritten()
	p.submitted.clear()
	p.began = p.options.Clock.Now()
	p.controller = delivery.NewController(p.config, p.options.Random)
	if p.options.Halted != nil && p.incarnation == 1 {
		p.halt(*p.options.Halted)
		return
	}
	for conn, out := range p.workers { // they must reconnect to the new Controller
		out.Close()
		delete(p.workers, conn)
	}
	if p.incarnation == 1 {
		p.step(delivery.WatermarkSeen{Watermark: p.options.Watermark, Trusted: true})
	}
	p.setClock()
	discoverableAt := p.options.ListeningSince.Add(settings.DiscoveryDelay)
	p.step(delivery.Start{Shared: p.options.Shared, DiscoverableIn: max(0, discoverableAt.Sub(p.began))})
	p.step(p.intake)
	p.step(p.suspended)
	p.attachSubmitter()
	for _, conn := range slices.Sorted(maps.Keys(p.producers)) {
		p.step(delivery.ProducerAttached{Conn: conn, MaxCredits: p.producers[conn].credits, Notify: true})
	}
}

// podChecker is an Authenticator that knows which pods exist, as fencing.Guard does.
type podChecker interface {
	DeletedPods(ctx context.Context, uids []string) ([]string, error)
}

// reportDeletedWorkers ends the wait for workers of a load that were deleted while no producer ran.
func (p *Producer) reportDeletedWorkers(workers []protocol.Incarnation) {
	pods, ok := p.options.Authenticator.(podChecker)
	if !ok || len(workers) == 0 {
		return
	}
	uids := make([]string, len(workers))
	for i, w := range workers {
		uids[i] = w.PodUID
	}
	p.executor.running.Go(func() {
		ctx, cancel := context.WithTimeout(p.executor.base, settings.DiscoveryDelay)
		defer cancel()
		deleted, err := pods.DeletedPods(ctx, uids)
		if err != nil && p.executor.base.Err() == nil {
			p.log.Info("could not check whether the previous producer's workers exist", "cause", err.Error())
		}
		for _, uid := range deleted {
			p.WorkerGone(uid, "the pod was deleted")
		}
	})
}

// halt restores the failure of an earlier process without reporting it again.
func (p *Producer) halt(f delivery.Failed) {
	p.failure = &f
	p.log.Info("the flow failed for good before this process started; it waits for spec.recoverNonce to change", "stage", f.Stage, "cause", f.Cause.Error())
}

// failed ends this incarnation: no job is taken or dispatched until Recover.
func (p *Producer) failed(f delivery.Failed) {
	p.failure = &f
	p.failures[f.Stage]++
	if takenOver := p.options.HandOver && errors.Is(f.Cause, queue.ErrFenced); !takenOver {
		p.log.Error(f.Cause, "reliable delivery failed; no job is taken or dispatched until spec.recoverNonce changes", "stage", f.Stage)
	}
	p.submitter.refuseAll(ErrUnavailable)
	p.waiters.refuseAll(ErrUnavailable)
	for conn, out := range p.workers {
		out.Close()
		delete(p.workers, conn)
	}
	if p.options.OnFailed != nil {
		go p.options.OnFailed(f)
	}
}

// CheckWatermark fails the flow if its queue is behind a watermark of an earlier session.
func (p *Producer) CheckWatermark(seen delivery.WatermarkSeen) { p.loop.post(func() { p.step(seen) }) }

// ExplainWorkers adds the causes of workers' failures to the attempts that those have ended.
func (p *Producer) ExplainWorkers(ev delivery.WorkersExplained) { p.loop.post(func() { p.step(ev) }) }

// LastWatermark returns the watermark that Run ended with. Call it after Run has returned.
func (p *Producer) LastWatermark() string { return p.lastWatermark }
