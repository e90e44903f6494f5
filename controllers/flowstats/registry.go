package flowstats

import (
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// Registry holds two snapshots of each flow: the live one, which follows every report, and the
// published one, which changes seldom enough to be written to a status.
type Registry struct {
	clock    clock.WithTicker
	interval time.Duration

	mu        sync.Mutex
	flows     map[types.NamespacedName]*entry
	onPublish []func(types.NamespacedName)
	onDemand  []func(types.NamespacedName)
	onReport  []func()
}

// NewRegistry returns a Registry that publishes non-urgent changes of a flow at most once an interval.
func NewRegistry(c clock.WithTicker, interval time.Duration) *Registry {
	return &Registry{clock: c, interval: interval, flows: map[types.NamespacedName]*entry{}}
}

// OnPublish calls f when the published snapshot of a flow changes. Like all listeners, f must not
// block, and must be added before Start.
func (r *Registry) OnPublish(f func(types.NamespacedName)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.onPublish = append(r.onPublish, f)
}

// OnDemand calls f when a flow's need for workers may have changed, even if nothing is published.
func (r *Registry) OnDemand(f func(types.NamespacedName)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.onDemand = append(r.onDemand, f)
}

// OnReport calls f after each Accept, Disconnect and Forget.
func (r *Registry) OnReport(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.onReport = append(r.onReport, f)
}

// Published returns the snapshot from which the flow's status is built.
func (r *Registry) Published(flow types.NamespacedName) (Snapshot, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, found := r.flows[flow]
	if !found {
		return Snapshot{}, false
	}
	return e.published, true
}

// Live returns the newest snapshot, for decisions that cannot wait for it to be published.
func (r *Registry) Live(flow types.NamespacedName) (Snapshot, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, found := r.flows[flow]
	if !found {
		return Snapshot{}, false
	}
	return e.live, true
}

// Accept records a report, whose sender the caller has authenticated. It keeps stats.
func (r *Registry) Accept(flow types.NamespacedName, stats *protocolv1.FlowStats) {
	r.update(flow, func(e *entry) { e.accept(stats, r.clock.Now()) })
}

// Disconnect records that a pod has no open stream any more. Other pods of the flow are not affected.
func (r *Registry) Disconnect(flow types.NamespacedName, podUID string) {
	if _, found := r.Live(flow); found {
		r.update(flow, func(e *entry) { e.disconnect(podUID) })
	}
}

// Forget drops a flow that is gone.
func (r *Registry) Forget(flow types.NamespacedName) {
	r.mu.Lock()
	delete(r.flows, flow)
	onReport := r.onReport
	r.mu.Unlock()
	for _, f := range onReport {
		f()
	}
}

// update applies change to a flow's entry, creating it if needed, and then calls the listeners
// without the lock.
func (r *Registry) update(flow types.NamespacedName, change func(*entry)) {
	r.mu.Lock()
	e, found := r.flows[flow]
	if !found {
		e = &entry{failures: map[string]map[string]WorkerFailure{}}
		r.flows[flow] = e
	}
	now := r.clock.Now()
	before := e.live
	change(e)
	published := e.publishIfDue(now, r.interval)
	// No pool has acted on a report that was not fresh, so the same demand is then announced again.
	demandChanged := e.live.Connected && !(before.Fresh(now) && sameDemand(before.Stats, e.live.Stats))
	onPublish := r.onPublish
	onDemand := r.onDemand
	onReport := r.onReport
	r.mu.Unlock()
	for _, f := range onReport {
		f()
	}
	if published {
		notify(onPublish, flow)
	}
	if demandChanged {
		notify(onDemand, flow)
	}
}

// Start publishes the changes that had to wait for the interval, until ctx ends.
func (r *Registry) Start(ctx context.Context) error {
	ticker := r.clock.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C():
			r.flush()
		}
	}
}

func (r *Registry) flush() {
	now := r.clock.Now()
	var published []types.NamespacedName
	r.mu.Lock()
	for flow, e := range r.flows {
		if !e.pending {
			continue
		}
		if e.publishIfDue(now, r.interval) {
			published = append(published, flow)
		}
	}
	listeners := r.onPublish
	r.mu.Unlock()
	for _, flow := range published {
		notify(listeners, flow)
	}
}

func notify(listeners []func(types.NamespacedName), flow types.NamespacedName) {
	for _, f := range listeners {
		f(flow)
	}
}
