package pool

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/scalemetrics"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// scaleState is what this process remembers of a pool that the operator scales.
type scaleState struct {
	// awakeSince is since when replicas is between 1 and the operator's maximum; zero while it is not.
	awakeSince time.Time
	// scaledVersion is the pool's resource version that the last write of replicas showed to be outdated.
	scaledVersion string
	// submit caches maySubmit by flow and ServiceAccount.
	submit       map[string]cachedLookup
	scaledObject cachedLookup
	// kedaStop caches the method of that name.
	kedaStop cachedLookup
}

// awakeFor says for how long replicas has been between 1 and limit, and starts the count.
func (s *scaleState) awakeFor(replicas, limit int, now time.Time) time.Duration {
	switch {
	case replicas < 1 || replicas > limit:
		s.awakeSince = time.Time{}
		return 0
	case s.awakeSince.IsZero():
		s.awakeSince = now
	}
	return now.Sub(s.awakeSince)
}

// scaleView collects the inputs of planScale that need no request.
func (r *Reconciler) scaleView(o *observation, state *poolState) scaleView {
	now := r.Clock.Now()
	spec := &o.pool.Spec
	var limit int32
	var idleFor time.Duration
	switch {
	case o.pool.HasAutoscaling():
		limit = spec.Autoscaling.MaxReplicas
		idleFor = sizingSettings(o.pool).ScaleDownDelay
	case spec.ScaleToZero != nil:
		limit = 1
		idleFor = time.Duration(spec.ScaleToZero.IdleSeconds) * time.Second
	default:
		state.scale = scaleState{}
		return scaleView{}
	}
	v := scaleView{
		Enabled: true, Replicas: int(o.pool.DesiredReplicas()), IdleFor: idleFor,
		Workers: o.snapshot.Workers, UnbufferedFlows: o.unbufferedFlows(),
	}
	v.AwakeFor = state.scale.awakeFor(v.Replicas, int(limit), now)
	for _, h := range o.autoscalers {
		v.Autoscalers = append(v.Autoscalers, h.Name)
	}
	for _, s := range o.flows {
		// A flow that refuses the pool's workers must not wake it.
		if v.Replicas > 0 || s.flow == nil || s.flow.AllowsWorkersOf(o.effectivePool().ServiceAccount()) {
			live, _ := r.Stats.Live(s.key(o.pool.Namespace))
			v.Flows = append(v.Flows, s.load(live, now))
		}
	}
	if len(o.peers) > 0 && v.Replicas <= 1 {
		world := scalemetrics.World{Now: now, Report: r.Stats.Live, Flows: o.existingFlows(), Pools: append(slices.Clip(o.peers), *o.pool)}
		part := world.PoolNumbers(o.pool)
		prefetched := part.Runnable > 0 && !slices.ContainsFunc(v.Flows, func(f flowLoad) bool { return f.Waiting > 0 })
		v.Outranked = part.Outranked && part.Desired == 0
		v.TakesOver = part.Claimed > 0 || prefetched
		v.PeerReady = slices.ContainsFunc(o.peers, func(p v1alpha1.WorkerPool) bool { return ptr.Deref(p.Status.Ready, 0) > 0 })
	}
	return v
}

// existingFlows returns those of the pool's flows that exist.
func (o *observation) existingFlows() (flows []v1alpha1.WorkPullingFlow) {
	for _, s := range o.flows {
		if s.flow != nil {
			flows = append(flows, *s.flow)
		}
	}
	return flows
}

// load derives the flow's load from its newest report.
func (s observedFlow) load(live flowstats.Snapshot, now time.Time) flowLoad {
	f := flowLoad{Name: s.name, Unknown: s.whyUnknown(live, now)}
	if f.Unknown != "" {
		return f
	}
	f.Suspended = s.flow.IsSuspended() || live.Stats.State == runtimeconfig.StateSuspended
	f.Waiting = flowstate.Startable(live.Stats)
	f.InFlight = live.Stats.InFlight
	f.UnknownDepth = flowstats.UnknownDepth(live.Stats)
	if !live.QuietSince.IsZero() {
		f.IdleFor = now.Sub(live.QuietSince)
	}
	return f
}

// whyUnknown returns why the flow's report is unusable, or "". The text goes into a condition, so it
// has no changing times or counts.
func (s observedFlow) whyUnknown(live flowstats.Snapshot, now time.Time) string {
	if s.flow == nil {
		return fmt.Sprintf("there is no flow %q", s.name)
	}
	switch live.Doubt(string(s.flow.UID), now) {
	case flowstats.NoDoubt:
		return ""
	case flowstats.Silent:
		return fmt.Sprintf("the producer of flow %q does not report", s.name)
	case flowstats.Stale:
		return fmt.Sprintf("the last report of flow %q is more than %s old", s.name, flowstats.FreshFor)
	case flowstats.Foreign:
		return fmt.Sprintf("the producer of flow %q reports for one that is gone", s.name)
	case flowstats.Loading:
		return fmt.Sprintf("flow %q loads its queue", s.name)
	case flowstats.Failed:
		return fmt.Sprintf("flow %q has failed", s.name)
	case flowstats.Strange:
		// The text below names the state.
	}
	return fmt.Sprintf("the producer of flow %q is in state %q", s.name, live.Stats.State)
}

// unbufferedFlows names the flows that take a job only while a worker has room for it.
func (o *observation) unbufferedFlows() (names []string) {
	for _, s := range o.flows {
		if s.flow == nil {
			continue
		}
		b := s.flow.Spec.Backlog
		if ptr.Deref(b.MaxJobs, 1) == 0 && ptr.Deref(b.MaxBytes, 1) == 0 {
			names = append(names, s.name)
		}
	}
	slices.Sort(names)
	return names
}
