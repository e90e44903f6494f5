package pool

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/test/builders"
)

func named(pool string) types.NamespacedName {
	return types.NamespacedName{Namespace: "shop", Name: pool}
}

// queue is the turns of some pools, each with one worker.
type queue struct {
	*rolloutQueue
	now    time.Time
	woken  []string
	states map[string]Snapshot
}

func newQueue(limit int) *queue {
	q := &queue{now: time.Unix(1e9, 0), states: map[string]Snapshot{}}
	q.rolloutQueue = newRolloutQueue(limit, func(key types.NamespacedName) { q.woken = append(q.woken, key.Name) })
	q.seeded = true
	return q
}

var (
	old     = snapshotOf(1, make1("a").old())
	updated = snapshotOf(1, make1("a"))
	unready = snapshotOf(1, make1("a").unready())
)

// look is a reconcile of a pool: whether it may roll, or need not.
func (q *queue) look(pool string, s Snapshot) bool {
	q.states[pool] = s
	return q.admit(named(pool), s, q.now) == ""
}

func (q *queue) want(t *testing.T, pool string, s Snapshot, may bool) {
	t.Helper()
	if got := q.look(pool, s); got != may {
		t.Errorf("pool %s may roll: %v, want %v", pool, got, may)
	}
}

func TestTurnsAreTakenInOrder(t *testing.T) {
	q := newQueue(1)
	q.want(t, "a", old, true)
	q.want(t, "b", old, false)
	q.want(t, "c", old, false)
	if text := q.admit(named("c"), old, q.now); !strings.HasPrefix(text, "2 rollouts of pools go before it") {
		t.Errorf("c waits because of %q", text)
	}
	q.want(t, "d", updated, true) // it wants nothing
	q.want(t, "a", unready, true) // not complete
	q.want(t, "b", old, false)
	q.want(t, "a", updated, true)
	q.want(t, "c", old, false) // b goes first
	if !slices.Equal(q.woken, []string{"b", "b"}) {
		t.Errorf("woken: %v", q.woken)
	}
	q.want(t, "b", old, true)
}

func TestAPausedOrDeletedPoolGivesItsTurnUp(t *testing.T) {
	paused, deleting := old, old
	paused.Paused, deleting.Deleting = true, true
	for name, end := range map[string]func(*queue){
		"paused":   func(q *queue) { q.look("a", paused) },
		"deleting": func(q *queue) { q.look("a", deleting) },
		"gone":     func(q *queue) { q.leave(named("a")) },
	} {
		t.Run(name, func(t *testing.T) {
			q := newQueue(1)
			q.want(t, "a", old, true)
			q.want(t, "b", old, false)
			end(q)
			if !slices.Equal(q.woken, []string{"b"}) {
				t.Errorf("woken: %v", q.woken)
			}
			q.want(t, "b", old, true)
		})
	}
}

func TestAStuckRolloutBlocksNobodyForEver(t *testing.T) {
	q := newQueue(1)
	q.want(t, "a", old, true)
	q.now = q.now.Add(time.Hour)
	q.want(t, "a", old, true) // nobody waits
	q.want(t, "b", old, true)
	q.want(t, "a", old, false)
	if text := q.admit(named("a"), old, q.now); !strings.Contains(text, "did not go on for 10m0s") {
		t.Errorf("a waits because of %q", text)
	}
	q.want(t, "b", old, true)
	q.want(t, "b", updated, true)
	q.want(t, "a", old, true)
	q.want(t, "c", old, false)
	q.now = q.now.Add(time.Hour) // a cannot be looked at
	q.want(t, "c", old, true)
}

// Workers that finish long jobs, and others that become ready, are no standstill.
func TestASlowRolloutKeepsItsTurn(t *testing.T) {
	q := newQueue(1)
	q.want(t, "a", old, true)
	q.want(t, "b", old, false)
	for range 5 {
		q.now = q.now.Add(9 * time.Minute)
		q.want(t, "a", snapshotOf(1, make1("a").old(), make1("b").old().marked(time.Hour).draining(1)), true)
	}
	q.now = q.now.Add(9 * time.Minute)
	q.want(t, "a", snapshotOf(1, make1("a").old(), make1("c")), true)
	q.now = q.now.Add(9 * time.Minute)
	q.want(t, "a", snapshotOf(1, make1("a").old(), make1("c")), true)
	q.now = q.now.Add(2 * time.Minute)
	q.want(t, "a", snapshotOf(1, make1("a").old(), make1("c")), false)
}

// A pool that has its turn and waits for nothing but room, after its rollout, is no rollout that waits.
func TestWhatIsNoRolloutDoesNotWait(t *testing.T) {
	q := newQueue(1)
	q.want(t, "a", old, true)
	q.want(t, "b", old, false)
	q.want(t, "a", unready, true)
	q.now = q.now.Add(time.Hour)
	q.want(t, "a", unready, true)
	q.want(t, "b", old, true)
}

func TestWithoutALimitNobodyWaits(t *testing.T) {
	q := newQueue(0)
	for _, pool := range []string{"a", "b", "c"} {
		q.want(t, pool, old, true)
	}
	var none *rolloutQueue
	if none.needsSeed() || none.admit(named("a"), old, q.now) != "" {
		t.Error("a reconciler without turns makes a pool wait")
	}
	none.leave(named("a"))
}

func TestANewLeaderKeepsThoseUnderWayFirst(t *testing.T) {
	pool := func(name, current, reason string, since int64) v1alpha1.WorkerPool {
		p := builders.MakePool(name, "shop", "orders").Obj()
		p.Status.CurrentRevision, p.Status.UpdateRevision, p.Status.Updated = current, "new", ptr.To[int32](1)
		p.Status.Conditions = []metav1.Condition{{
			Type: v1alpha1.ConditionProgressing, Status: metav1.ConditionFalse, Reason: reason, LastTransitionTime: metav1.Unix(since, 0),
		}}
		return *p
	}
	paused := pool("paused", "old", v1alpha1.ReasonRollingOut, 1)
	paused.Spec.Paused = v1alpha1.SwitchEnabled
	q := newQueue(2)
	q.seeded = false
	if !q.needsSeed() {
		t.Error("a new leader does not look who was under way")
	}
	q.seed([]v1alpha1.WorkerPool{
		pool("late", "old", v1alpha1.ReasonRolloutQueued, 20), pool("early", "old", v1alpha1.ReasonRolloutQueued, 10), paused,
		pool("at-rest", "new", v1alpha1.ReasonStable, 1), pool("obstructed", "old", v1alpha1.ReasonImagePullFailed, 1),
		pool("runtime", "new", v1alpha1.ReasonRollingOut, 1),
	}, q.now)
	if q.needsSeed() {
		t.Error("it looks again")
	}
	q.want(t, "another", old, false)
	q.want(t, "late", old, false)
	q.want(t, "obstructed", old, true)
	q.want(t, "runtime", old, true)
	q.want(t, "runtime", updated, true)
	q.want(t, "another", old, false)
	q.want(t, "late", old, false)
	q.want(t, "early", old, true)
}

// In any order of looks, ends and standstills: never more than the limit roll, nobody overtakes, and everybody comes to an end.
func TestTurnsInRandomOrder(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 11))
		limit, n := 1+random.IntN(3), 2+random.IntN(8)
		q := newQueue(limit)
		left, may := map[string]int{}, map[string]bool{} // left is how many steps a rollout needs
		for i := range n {
			left[fmt.Sprintf("p%d", i)] = 1 + random.IntN(4)
		}
		for steps := 0; ; steps++ {
			if steps > 20000 {
				t.Fatalf("seed %d: %v never end", seed, left)
			}
			q.now = q.now.Add(time.Duration(random.IntN(180)) * time.Second)
			pool := fmt.Sprintf("p%d", random.IntN(n))
			// The first one never comes to an end while others have not.
			stuck := pool == "p0" && len(left) > 1
			if may[pool] && left[pool] > 0 && !stuck {
				left[pool]--
			}
			s := snapshotOf(left[pool]+1, make1("new"))
			for k := range left[pool] {
				s.Workers = append(s.Workers, make1(fmt.Sprintf("old-%d", k)).old().w)
			}
			if left[pool] == 0 {
				s = updated
			}
			may[pool] = q.look(pool, s)
			if left[pool] == 0 {
				delete(left, pool)
			}
			if rolling := len(q.rolling); rolling > limit {
				t.Fatalf("seed %d: %d pools roll, at most %d may", seed, rolling, limit)
			}
			for key := range q.rolling {
				if slices.Contains(q.waiting, key) {
					t.Fatalf("seed %d: %s rolls and waits", seed, key)
				}
			}
			if len(left) == 0 {
				break
			}
		}
		if len(q.rolling)+len(q.waiting) > 0 {
			t.Fatalf("seed %d: at the end %d roll and %d wait", seed, len(q.rolling), len(q.waiting))
		}
	}
}

// While a rollout waits, scaling, lost workers and forgotten cordons do not.
func TestAQueuedRolloutStopsNothingElse(t *testing.T) {
	queued := func(s Snapshot) Snapshot {
		s.Queued = "1 rollouts go before it"
		return s
	}
	for name, tc := range map[string]struct {
		snapshot Snapshot
		create   int
		steps    []string
	}{
		"at rest":               {queued(snapshotOf(2, make1("a").old(), make1("b").old())), 0, nil},
		"scaling up":            {queued(snapshotOf(4, make1("a").old(), make1("b").old())), 2, nil},
		"scaling down":          {queued(snapshotOf(1, make1("a").old().busy(1), make1("b").old())), 0, []string{"Release b"}},
		"a lost worker":         {queued(snapshotOf(2, make1("a").old(), make1("b").old().terminal())), 1, []string{"Remove b"}},
		"a forgotten cordon":    {queued(snapshotOf(1, make1("a").old().cordoned())), 0, []string{"Undrain a"}},
		"it gave its turn up":   {queued(snapshotOf(2, make1("a").old(), make1("b").old(), make1("c").pending())), 0, []string{"Delete c"}},
		"a broken old one":      {queued(snapshotOf(1, make1("a").old().unready())), 0, nil},
		"one that says nothing": {lapsed(queued(snapshotOf(1, make1("a").old()))), 0, []string{"Replace a"}},
	} {
		t.Run(name, func(t *testing.T) {
			got := MakePlan(tc.snapshot)
			if got.Create != tc.create || !slices.Equal(steps(got), tc.steps) {
				t.Errorf("creates %d, %v; want %d, %v", got.Create, steps(got), tc.create, tc.steps)
			}
		})
	}
}

// lapsed has an expired Lease of its first worker.
func lapsed(s Snapshot) Snapshot {
	s.LeasesTell = true
	s.Workers[0].Lease, s.Workers[0].Unbound = LeaseExpired, true
	return s
}

// Two pools of one operator roll one after the other, and the second says what it waits for.
func TestPoolsRollOneAfterTheOther(t *testing.T) {
	first, second := packers(), builders.MakePool("returns", "shop", "orders").Replicas(1).UID("returns-uid").Generation(1).Obj()
	s := newSite(t, first, second)
	var woken []string
	s.r.rollouts = newRolloutQueue(1, func(key types.NamespacedName) { woken = append(woken, key.Name) })
	s.settle("packers")
	s.settle("returns")
	s.image("packers", "app:2")
	s.image("returns", "app:2")
	s.reconcile("packers")
	s.settle("returns")
	if got := progressingReason(s.get("returns")); got != v1alpha1.ReasonRolloutQueued {
		t.Errorf("the second says %s", got)
	}
	if got := progressingReason(s.get("packers")); got != v1alpha1.ReasonRollingOut {
		t.Errorf("the first says %s", got)
	}
	s.settle("packers")
	if !slices.Contains(woken, "returns") {
		t.Errorf("woken: %v", woken)
	}
	s.settle("returns")
	for _, pool := range []string{"packers", "returns"} {
		if got := progressingReason(s.get(pool)); got != v1alpha1.ReasonStable {
			t.Errorf("%s ends with %s", pool, got)
		}
	}
}
