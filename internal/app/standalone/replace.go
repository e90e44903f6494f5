package standalone

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/scaling/replacement"
	"github.com/workpulling/workpulling/runtime/protocol"
)

const (
	// replacePoll is how often a worker is asked whether it wants to be replaced.
	replacePoll = 100 * time.Millisecond
	// brokenPoll is how often the producers are asked for broken workers.
	brokenPoll = time.Second
)

// awaitReplacement returns why the replica's current worker must be replaced, or "" when ctx ends.
func (r *replica) awaitReplacement(ctx context.Context) string {
	for {
		select {
		case <-ctx.Done():
			return ""
		case <-r.app.clock.After(replacePoll):
		}
		if broken := r.lastBroken.Load(); broken != nil && broken.uid == r.uid() {
			return "it is broken: " + broken.reason
		}
		switch status := r.sidecar().Status(); status.Replace {
		case protocol.ReplaceAsked:
			return "a handler asked for a new worker"
		case protocol.ReplaceJobLimit:
			if status.Running == status.Hung { // a drain would tell the last jobs to stop
				return fmt.Sprintf("it has reached its limit of jobs (spec.maxJobsPerWorker is %d)", r.pool.Spec.MaxJobsPerWorker)
			}
		case protocol.ReplaceNone:
		}
	}
}

// workerHealth is what brokenPool needs to know of a replica.
type workerHealth struct {
	name, uid string
	ready     bool
	// reason is empty unless a producer calls the worker broken.
	reason string
	// seenAt is when all this was true.
	seenAt time.Time
}

// replacedShownFor is how long the status names a broken worker after its replacement, as the
// operator's does. Its successor takes a while to turn out broken too.
const replacedShownFor = 10 * time.Minute

// recentlyReplaced describes a broken worker of this replica that has a successor by now.
func (r *replica) recentlyReplaced(now time.Time) flowstate.Problem {
	broken := r.lastBroken.Load()
	if broken == nil || broken.uid == r.uid() || now.Sub(broken.seenAt) >= replacedShownFor {
		return flowstate.Problem{}
	}
	return flowstate.BrokenWorkerReplaced(r.name, broken.reason)
}

// brokenPool decides which broken workers of one pool are replaced, by the operator's rule.
type brokenPool struct {
	keep    bool
	backoff replacement.Backoff
	// underway has the UID of each worker that is being replaced, by name, until its successor is ready.
	underway map[string]string
	// announced has the UID of each broken worker that is known to stay for now, by name.
	announced map[string]string
}

func newBrokenPool(policy v1alpha1.BrokenWorkerPolicy) *brokenPool {
	return &brokenPool{keep: policy == v1alpha1.BrokenWorkerKeep, underway: map[string]string{}, announced: map[string]string{}}
}

// plan returns the workers to replace now, and those that have just been found broken and stay.
func (p *brokenPool) plan(now time.Time, workers []workerHealth) (replace, stay []workerHealth) {
	var broken []workerHealth
	for _, w := range workers {
		if w.uid != p.underway[w.name] && w.ready {
			delete(p.underway, w.name)
		}
		if w.reason == "" {
			delete(p.announced, w.name)
		} else if w.uid != p.underway[w.name] {
			broken = append(broken, w)
		}
	}
	if !p.keep {
		replace = broken[:min(len(broken), p.backoff.Allowed(now, len(workers), len(p.underway)))]
	}
	if len(replace) > 0 {
		p.backoff = p.backoff.Record(now)
	}
	for _, w := range replace {
		p.underway[w.name] = w.uid
	}
	for _, w := range broken[len(replace):] {
		if p.announced[w.name] != w.uid {
			p.announced[w.name] = w.uid
			stay = append(stay, w)
		}
	}
	return replace, stay
}

// replaceBroken has a pool's broken workers replaced until ctx ends.
func (r *run) replaceBroken(ctx context.Context, pool *poolPlan) {
	broken := newBrokenPool(pool.Spec.BrokenWorkerPolicy)
	remedy := "it is replaced later, because the pool limits how many broken workers it replaces, and how often"
	if broken.keep {
		remedy = "it is not replaced, because the pool's spec.brokenWorkerPolicy is Keep"
	}
	replicas := slices.DeleteFunc(slices.Clone(r.replicas), func(w *replica) bool { return w.pool != pool })
	named := func(name string) *replica {
		return replicas[slices.IndexFunc(replicas, func(w *replica) bool { return w.name == name })]
	}
	ticker := r.Clock.NewTicker(brokenPoll)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C():
		}
		reasons := r.brokenReasons(ctx, pool)
		workers := make([]workerHealth, len(replicas))
		for i, w := range replicas {
			uid := w.uid()
			workers[i] = workerHealth{name: w.name, uid: uid, ready: w.sidecar().Ready() == nil, reason: reasons[uid], seenAt: r.Clock.Now()}
		}
		replace, stay := broken.plan(r.Clock.Now(), workers)
		for _, w := range replace {
			named(w.name).lastBroken.Store(&w)
		}
		for _, w := range stay {
			named(w.name).record(fmt.Sprintf("the worker is broken and gets only trial jobs: %s; %s", w.reason, remedy))
		}
	}
}

// brokenReasons returns why the producers of a pool call workers broken, by pod UID.
func (r *run) brokenReasons(ctx context.Context, pool *poolPlan) map[string]string {
	reasons := map[string]string{}
	for _, flow := range pool.Spec.Flows {
		stats, _ := r.producers[flow].Stats(ctx) // a producer without statistics has no workers
		for _, b := range stats.Bindings {
			if b.BrokenReason != "" {
				reasons[b.Worker.PodUID] = textenc.Printable(protocol.WithoutResponse(b.BrokenReason))
			}
		}
	}
	return reasons
}
