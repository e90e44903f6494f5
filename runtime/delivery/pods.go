package delivery

import (
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/container"
	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
)

// pod is what outlives a binding: which incarnations of a pod are over, and how it behaved.
type pod struct {
	holdsLocks bool // see lockHolderSuffix

	uid        string
	number     uint64 // counts pods; never reused
	worker     Worker // as it registered last
	binding    *binding
	boot       string   // of the newest incarnation
	superseded []string // boot nonces of the pod's earlier processes (B-089)
	serial     uint64   // of the latest stream on which that incarnation registered

	terminating bool // its latest binding had announced its end

	violations  int
	violationAt Now
	deaths      int
	deathAt     Now
	deathBoot   string // boot nonce of the process that was counted last
	coolUntil   Now
	cooling     string // why
	cooled      *timer

	unboundAt Now
	queued    bool

	outOfMemoryUntil Now // see BindingStats.OutOfMemory
	health           *failures.Worker
}

const (
	rememberedBoots = 16
	// At most unboundPods pods without a binding are remembered, each for at most unboundFor.
	unboundPods = 4096
	unboundFor  = time.Hour
)

// supersede remembers that an incarnation is over.
func (p *pod) supersede(boot string) {
	if boot == "" || slices.Contains(p.superseded, boot) {
		return
	}
	if len(p.superseded) == rememberedBoots {
		p.superseded = p.superseded[1:]
	}
	p.superseded = append(p.superseded, boot)
}

// podRegistry remembers the pods that have registered, and keeps away those that misbehave
// (quarantine.go).
type podRegistry struct {
	*env

	byUID      map[string]*pod
	seen       uint64          // pods ever seen
	quarantine map[string]*pod // those that are kept away
	unbound    container.Deque[*pod]
}

func newPodRegistry(e *env) *podRegistry {
	return &podRegistry{env: e, byUID: map[string]*pod{}, quarantine: map[string]*pod{}}
}

// get returns a pod that is remembered, or nil.
func (r *podRegistry) get(uid string) *pod { return r.byUID[uid] }

// enter returns the pod of a worker that registers.
func (r *podRegistry) enter(w Worker) *pod {
	p := r.byUID[w.PodUID]
	if p == nil {
		r.seen++
		p = &pod{uid: w.PodUID, number: r.seen}
		r.byUID[p.uid] = p
	}
	p.worker = w
	return p
}

// noteUnbound notes that a pod has no binding, and forgets pods that have had none for long.
func (r *podRegistry) noteUnbound(now Now, p *pod) {
	p.binding = nil
	p.unboundAt = now
	if !p.queued {
		p.queued = true
		r.unbound.Push(p)
	}
	for r.unbound.Len() > 0 {
		oldest := r.unbound.Front()
		if oldest.binding == nil && now-oldest.unboundAt < unboundFor && r.unbound.Len() <= unboundPods {
			return
		}
		r.unbound.Pop()
		oldest.queued = false
		if oldest.binding == nil && oldest != p {
			r.readmit(oldest)
			delete(r.byUID, oldest.uid)
		}
	}
}
