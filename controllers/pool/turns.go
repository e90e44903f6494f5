package pool

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// stuckAfter is how long a rollout may stand still and keep its turn from others, as long as a Deployment is said to progress.
const stuckAfter = 10 * time.Minute

// parkAfter is how long a rollout that only waits for extended jobs still counts against the limit.
const parkAfter = 10 * time.Second

// turns decide which pools may roll at a time, the first to ask first. They live in the memory of the leader; a new one learns from the
// status of the pools who was under way.
type turns struct {
	// limit is how many may roll at a time; 0 means all.
	limit int
	// call wakes the pools whose turn has come.
	call func(types.NamespacedName)

	mu      sync.Mutex
	seeded  bool
	rolling map[types.NamespacedName]*turn
	waiting []types.NamespacedName
	// late says of a waiting pool that it had a turn and did not use it.
	late map[types.NamespacedName]bool
}

// turn is that of one pool.
type turn struct {
	last  standing
	since time.Time
	// parked says that the rollout only waits for extended jobs, which can take hours.
	parked bool
}

// standing is how far a rollout is.
type standing struct{ outdated, ready, live int }

func newTurns(limit int, call func(types.NamespacedName)) *turns {
	return &turns{limit: limit, call: call, rolling: map[types.NamespacedName]*turn{}, late: map[types.NamespacedName]bool{}}
}

// seeds says whether a new leader has still to learn who was under way.
func (t *turns) seeds() bool {
	if t == nil || t.limit == 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.seeded
}

// seed gives their turn back to the pools that were under way under another leader, and their places to those that waited.
func (t *turns) seed(pools []v1alpha1.WorkerPool, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.seeded {
		return
	}
	t.seeded = true
	var queued []*v1alpha1.WorkerPool
	for i := range pools {
		switch pool := &pools[i]; {
		case pool.DeletionTimestamp != nil || pool.IsPaused():
		case underWay(pool):
			t.rolling[keyOf(pool)] = &turn{since: now}
		case reasonOf(pool) == v1alpha1.ReasonRolloutQueued:
			queued = append(queued, pool)
		}
	}
	slices.SortFunc(queued, func(a, b *v1alpha1.WorkerPool) int {
		return cmp.Or(queuedAt(a).Compare(queuedAt(b)), cmp.Compare(keyOf(a).String(), keyOf(b).String()))
	})
	for _, pool := range queued {
		t.waiting = append(t.waiting, keyOf(pool))
	}
}

// underWay says whether the last leader let the pool roll, and did not see the end of it.
func underWay(pool *v1alpha1.WorkerPool) bool {
	reason, status := reasonOf(pool), &pool.Status
	midway := status.CurrentRevision != "" && status.CurrentRevision != status.UpdateRevision
	return reason == v1alpha1.ReasonRollingOut || midway && reason != v1alpha1.ReasonRolloutQueued && reason != v1alpha1.ReasonPaused
}

func reasonOf(pool *v1alpha1.WorkerPool) string {
	if c := meta.FindStatusCondition(pool.Status.Conditions, v1alpha1.ConditionProgressing); c != nil {
		return c.Reason
	}
	return ""
}

func queuedAt(pool *v1alpha1.WorkerPool) time.Time {
	return meta.FindStatusCondition(pool.Status.Conditions, v1alpha1.ConditionProgressing).LastTransitionTime.Time
}

func keyOf(pool *v1alpha1.WorkerPool) types.NamespacedName {
	return types.NamespacedName{Namespace: pool.Namespace, Name: pool.Name}
}

// ask says what a pool waits for before it may roll; empty means that it may, or that it does not want to. A turn ends when the rollout is
// complete, paused or deleted, or when it has stood still for stuckAfter while others wait: then the pool is the last of them.
func (t *turns) ask(key types.NamespacedName, s Snapshot, now time.Time) string {
	if t == nil || t.limit == 0 {
		return ""
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	mine := t.rolling[key]
	wasParked := mine != nil && mine.parked
	if mine != nil {
		mine.look(s, now)
	}
	if mine != nil && s.complete() || mine == nil && !s.rolling() {
		t.remove(key)
		return ""
	}
	if wasParked && !mine.parked && t.active() > t.limit {
		// Another pool took its place meanwhile, so it is next.
		delete(t.rolling, key)
		t.waiting = slices.Insert(t.waiting, 0, key)
	}
	if mine == nil && !slices.Contains(t.waiting, key) {
		t.waiting = append(t.waiting, key)
	}
	t.expire(now)
	t.advance(now, key)
	if turn := t.rolling[key]; turn != nil {
		turn.look(s, now)
		return ""
	}
	if !s.rolling() {
		return "" // what it waits for is no rollout
	}
	return t.place(key)
}

// look notes how far a rollout is. Workers that finish their jobs are no standstill.
func (t *turn) look(s Snapshot, now time.Time) {
	awaiting := count(s.Workers, Worker.awaitsJob)
	if at := s.standing(); at != t.last || count(s.Workers, Worker.leaving) > awaiting || t.parked && awaiting == 0 {
		t.last, t.since = at, now
	}
	t.parked = awaiting > 0 && now.Sub(t.since) >= parkAfter
}

// active counts the rollouts to which the limit applies.
func (t *turns) active() (n int) {
	for _, turn := range t.rolling {
		if !turn.parked {
			n++
		}
	}
	return n
}

// expire sends those to the end that stand still while others wait, also where they cannot even be looked at.
func (t *turns) expire(now time.Time) {
	if len(t.waiting) == 0 {
		return
	}
	var expired []types.NamespacedName
	for key, turn := range t.rolling {
		if !turn.parked && now.Sub(turn.since) > stuckAfter {
			expired = append(expired, key)
		}
	}
	slices.SortFunc(expired, func(a, b types.NamespacedName) int {
		return cmp.Or(t.rolling[a].since.Compare(t.rolling[b].since), cmp.Compare(a.String(), b.String()))
	})
	for _, key := range expired {
		delete(t.rolling, key)
		t.waiting, t.late[key] = append(t.waiting, key), true
	}
}

// leave gives the turn or the place of a pool away that is gone.
func (t *turns) leave(key types.NamespacedName) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.remove(key)
}

// remove takes a pool out, and wakes the one whose turn may have come.
func (t *turns) remove(key types.NamespacedName) {
	_, had := t.rolling[key]
	delete(t.rolling, key)
	delete(t.late, key)
	t.waiting = slices.DeleteFunc(t.waiting, func(k types.NamespacedName) bool { return k == key })
	if free := t.limit - t.active(); had && free > 0 {
		for _, next := range t.waiting[:min(free, len(t.waiting))] {
			t.call(next)
		}
	}
}

// advance lets the first of those that wait roll, and wakes each but the one that asks.
func (t *turns) advance(now time.Time, asking types.NamespacedName) {
	for t.active() < t.limit && len(t.waiting) > 0 {
		next := t.waiting[0]
		t.waiting = t.waiting[1:]
		t.rolling[next] = &turn{since: now}
		delete(t.late, next)
		if next != asking {
			t.call(next)
		}
	}
}

// place says how many go before a pool that waits.
func (t *turns) place(key types.NamespacedName) string {
	before := t.active() + slices.Index(t.waiting, key)
	text := fmt.Sprintf("%d rollouts of pools go before it, and --max-concurrent-rollouts of the operator is %d", before, t.limit)
	if t.late[key] {
		text += fmt.Sprintf("; it had its turn, and did not go on for %s", stuckAfter)
	}
	return text
}

// standing counts what changes while a rollout goes on.
func (s Snapshot) standing() standing {
	t := s.tally()
	return standing{outdated: t.outdated, ready: count(s.Workers, func(w Worker) bool { return w.live() && w.Ready && !s.outdated(w) }), live: t.live}
}

// complete says whether a rollout is over: nothing is left to replace, and the new workers are ready.
func (s Snapshot) complete() bool {
	return !s.rolling() && (s.Paused || s.Deleting || s.tally().ready >= s.desired() || s.rolledOut(s.tally()))
}
