package schedule

import (
	"cmp"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

func startJob(x *Index, id ID) Job {
	j := x.Job(id)
	x.Acquire(j.Guards)
	x.Charge(j.Key, j.Guards.Task, j.Priority)
	x.Remove(id)
	return j
}

func vacate(x *Index, j Job) {
	x.Vacate(j.Key)
	x.VacateName(j.Guards.Name)
}

func endJob(x *Index, j Job) {
	x.Release(j.Guards)
	vacate(x, j)
}

func nextJob(x *Index) Job {
	id, _ := x.Next(false, true)
	return startJob(x, id)
}

// guardedTrial applies random operations to an Index with Guards, and knows the rules by looking at every job.
type guardedTrial struct {
	t        *testing.T
	seed     uint64
	rng      *rand.Rand
	x        *Index
	limits   Limits
	tasks    [4]TaskLimit
	now, seq int64
	waiting  map[int64]Job
	running  []Job
}

func (r *guardedTrial) countRunning(same func(Job) bool) (n int) {
	for _, j := range r.running {
		if same(j) {
			n++
		}
	}
	return n
}

func (r *guardedTrial) mayStart(j Job) bool {
	g, limit := j.Guards, r.tasks[j.Guards.Task]
	sameName := func(o Job) bool { return g.Name != 0 && o.Guards.Name == g.Name }
	sameKey := func(o Job) bool { return j.Key != 0 && o.Key == j.Key }
	inOrder := func(o Job) bool { return sameName(o) || r.limits.Strict && sameKey(o) }
	for _, o := range r.waiting {
		if inOrder(o) && cmp.Or(cmp.Compare(cmp.Or(o.Place, o.Seq), cmp.Or(j.Place, j.Seq)), cmp.Compare(o.Seq, j.Seq)) < 0 {
			return false
		}
	}
	return j.NotBefore <= r.now && limit.Stop == waits.Slot && r.countRunning(inOrder) == 0 &&
		(r.limits.Strict || r.countRunning(sameKey) < orUnlimited(r.limits.PerKey)) &&
		r.countRunning(func(o Job) bool { return o.Guards.Task == g.Task }) < orUnlimited(limit.Concurrency) &&
		r.countRunning(func(o Job) bool { return g.Value != 0 && o.Guards.Value == g.Value }) < max(1, limit.PerValue)
}

func (r *guardedTrial) start() bool {
	id, _ := r.x.Next(false, true)
	if id == 0 {
		for _, j := range r.waiting {
			if r.mayStart(j) && j.Guards.Value == 0 { // a job that cannot start yet may hold the value
				r.t.Fatalf("seed %d: %+v could start, but waits for %v under %+v", r.seed, j, r.x.Wait(r.x.Find(j.Seq)), r.limits)
			}
		}
		return false
	}
	j := r.x.Job(id)
	if !r.mayStart(j) || j != r.waiting[j.Seq] {
		r.t.Fatalf("seed %d: %+v must not start", r.seed, j)
	}
	if r.rng.IntN(4) == 0 && r.x.Yield(j.Key, false, func(protocol.KeyHash) bool { return true }) {
		return true
	}
	delete(r.waiting, j.Seq)
	r.running = append(r.running, startJob(r.x, id))
	return true
}

func (r *guardedTrial) setTask(id TaskID) {
	stops := []waits.Reason{waits.Slot, waits.Slot, waits.Slot, waits.TaskRate, waits.TaskSuspended}
	r.tasks[id] = TaskLimit{Concurrency: r.rng.IntN(3), PerValue: 1 + r.rng.IntN(2), Slots: r.rng.IntN(3), Burst: r.rng.IntN(3), Stop: stops[r.rng.IntN(len(stops))]}
	r.x.SetTask(id, r.tasks[id])
}

func (r *guardedTrial) randomTask() (TaskID, protocol.KeyHash) {
	task := r.rng.IntN(len(r.tasks))
	return TaskID(task), protocol.KeyHash(min(task, r.rng.IntN(2)) * (10*task + r.rng.IntN(2)))
}

func (r *guardedTrial) add(j Job) {
	r.waiting[j.Seq] = j
	r.x.Add(j, r.now)
}

func (r *guardedTrial) advance(by int64) {
	r.now += by
	r.x.Expire(r.now, func(ID) {})
	r.x.Advance(r.now, func(ID) {})
	var ended []Job
	for _, id := range slices.Collect(r.x.Expired) {
		j := r.x.Job(id)
		if r.x.Superseded(id) && r.x.guards.get(id).newer == 0 && j.Expires == 0 && r.x.names.find(j.Guards.Name).occupied == 0 {
			r.t.Fatalf("seed %d: %+v is superseded by no job", r.seed, j)
		}
		r.x.Remove(id)
		delete(r.waiting, j.Seq)
		ended = append(ended, j)
	}
	for _, j := range ended {
		vacate(r.x, j)
	}
}

func (r *guardedTrial) step() {
	rng, x := r.rng, r.x
	picked, found := r.waiting[1+rng.Int64N(r.seq+1)]
	switch op := rng.IntN(24); {
	case op < 7:
		r.seq++
		j := Job{
			Seq: r.seq, Wait: waits.StartTime, Key: protocol.KeyHash(rng.IntN(4)), Priority: protocol.Priority(rng.IntN(3)),
			NotBefore: rng.Int64N(2) * (r.now + rng.Int64N(9)), Expires: rng.Int64N(5) / 4 * (r.now + rng.Int64N(20)),
			Place: rng.Int64N(5) / 4 * rng.Int64N(r.seq), Guards: Guards{Name: protocol.KeyHash(rng.IntN(2) * rng.IntN(4))},
		}
		j.Guards.Task, j.Guards.Value = r.randomTask()
		r.add(j)
	case op < 12:
		r.start()
	case op < 17 && len(r.running) > 0:
		i := rng.IntN(len(r.running))
		j := r.running[i]
		r.running = slices.Delete(r.running, i, i+1)
		if outcome := rng.IntN(5); outcome == 0 {
			j.NotBefore, j.Tried = r.now+rng.Int64N(5), true
			r.add(j)
		} else if outcome == 1 {
			r.add(j)
			x.Refund(j.Key, j.Guards.Task, j.Priority)
		}
		endJob(x, j)
	case op == 17:
		r.setTask(TaskID(1 + rng.IntN(3)))
	case op == 18 && rng.IntN(5) == 0:
		r.limits = Limits{PerKey: rng.IntN(3), MaxJobs: 3, Strict: rng.IntN(2) == 0, WakeAhead: 3}
		x.SetLimits(r.limits)
	case op == 19 && found: // a worker's claim
		x.Remove(x.Find(picked.Seq))
		x.Acquire(picked.Guards)
		delete(r.waiting, picked.Seq)
		r.running = append(r.running, picked)
	case op == 20 && found: // a cancellation
		x.Remove(x.Find(picked.Seq))
		vacate(x, picked)
		delete(r.waiting, picked.Seq)
	case op > 20 && found:
		picked.Guards.Task, picked.Guards.Value = r.randomTask()
		x.Classify(x.Find(picked.Seq), picked.Guards.Task, picked.Guards.Value)
		r.waiting[picked.Seq] = picked
	}
	r.advance(rng.Int64N(2))
}

func (r *guardedTrial) checkCounts() {
	before := r.x.sums
	if r.x.recount(); r.x.sums != before {
		r.t.Fatalf("seed %d: the sums were %+v, and are %+v when counted again", r.seed, before, r.x.sums)
	}
	n := r.x.Waits()
	if total := n.Sum(func(waits.Meaning) bool { return true }); total != int64(len(r.waiting)) || slices.Min(n[:]) < 0 {
		r.t.Fatalf("seed %d: %d jobs wait for %v", r.seed, len(r.waiting), n)
	}
	var listed []int64
	for _, id := range r.x.After(0, math.MaxInt32) {
		j := r.x.Job(id)
		listed = append(listed, j.Seq)
		if r.x.Wait(id) == waits.Slot && !r.mayStart(j) {
			r.t.Fatalf("seed %d: %+v is said to wait only for a slot", r.seed, j)
		}
	}
	if !slices.Equal(listed, slices.Sorted(maps.Keys(r.waiting))) {
		r.t.Fatalf("seed %d: listed %v", r.seed, listed)
	}
}

func (r *guardedTrial) drain() {
	for id := TaskID(1); int(id) < len(r.tasks); id++ {
		r.tasks[id].Stop = waits.Slot
		r.x.SetTask(id, r.tasks[id])
	}
	for {
		for _, j := range r.running {
			endJob(r.x, j)
		}
		r.running = nil
		if r.advance(20); len(r.waiting) == 0 {
			return
		}
		if !r.start() {
			r.t.Fatalf("seed %d: %d jobs are stuck", r.seed, len(r.waiting))
		}
	}
}

func TestNoStartExceedsALimitAndAllJobsStart(t *testing.T) {
	for seed := range uint64(150) {
		r := &guardedTrial{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), now: 100, waiting: map[int64]Job{}}
		r.limits = Limits{PerKey: r.rng.IntN(3), Strict: r.rng.IntN(3) == 0, WakeAhead: 3}
		r.x = New(r.limits)
		for range 300 {
			r.step()
			r.checkCounts()
		}
		r.drain()
		if x := r.x; x.keys.len() > len(r.tasks) || x.names.len()+x.values.len() > 0 || x.sums != (keySums{}) {
			t.Fatalf("seed %d: %d keys, %d names, %d values and %+v are left", seed, x.keys.len(), x.names.len(), x.values.len(), x.sums)
		}
	}
}

// adder adds jobs with rising sequences.
type adder struct {
	*Index
	seq int64
}

func (a *adder) add(n int, j Job) {
	for range n {
		a.seq++
		j.Seq = a.seq
		a.Add(j, 1)
	}
}

// The task has one place, and other jobs keep the rounds going.
func TestKeysAndPrioritiesTakeTurnsWithinATask(t *testing.T) {
	x := adder{Index: New(Limits{})}
	x.SetTask(1, TaskLimit{Concurrency: 1})
	const starts = 220
	x.add(starts, Job{Key: 1, Priority: protocol.PriorityHigh, Guards: Guards{Task: 1}})
	x.add(starts, Job{Key: 2, Priority: protocol.PriorityHigh, Guards: Guards{Task: 1}})
	x.add(starts, Job{Key: 3, Priority: protocol.PriorityLow, Guards: Guards{Task: 1}})
	x.add(30*starts, Job{Key: 1})
	byKey := map[protocol.KeyHash]int{}
	for range starts {
		var limited []Job
		for range 30 {
			if j := nextJob(x.Index); j.Guards.Task != 0 {
				limited = append(limited, j)
			} else {
				endJob(x.Index, j)
			}
		}
		if len(limited) != 1 {
			t.Fatalf("%d jobs of the task have started together", len(limited))
		}
		byKey[limited[0].Key]++
		endJob(x.Index, limited[0])
	}
	if gap := byKey[1] - byKey[2]; gap*gap > 1 || byKey[3] < starts/(Round+2) || byKey[3] > starts/4 {
		t.Errorf("starts by key: %v", byKey)
	}
}

func TestALimitThatIsNotReachedChangesNoShare(t *testing.T) {
	x := adder{Index: New(Limits{})}
	x.SetTask(1, TaskLimit{Concurrency: 1000})
	for key := range protocol.KeyHash(5) {
		x.add(100, Job{Key: key + 1, Guards: Guards{Task: TaskID(key % 2)}})
	}
	byKey := map[protocol.KeyHash]int{}
	for range 100 {
		byKey[nextJob(x.Index).Key]++
	}
	if starts := slices.Collect(maps.Values(byKey)); slices.Min(starts) < 19 || slices.Max(starts) > 21 {
		t.Errorf("starts by key: %v", byKey)
	}
}

func TestManyKeysOfALimitedTaskDoNotHoldUpAnother(t *testing.T) {
	x := adder{Index: New(Limits{})}
	x.SetTask(1, TaskLimit{Concurrency: 2})
	for key := range protocol.KeyHash(5000) {
		x.add(1, Job{Key: key + 1, Guards: Guards{Task: 1}})
	}
	for range 3 {
		x.add(1, Job{Key: 9999})
		turns := 0
		for j := (Job{}); j.Key != 9999; turns++ {
			j = nextJob(x.Index)
			endJob(x.Index, j)
		}
		if turns > maxRingWeight+1 {
			t.Fatalf("the other task's job started in turn %d", turns)
		}
	}
}

func TestWantedSlotsOfLimitedJobs(t *testing.T) {
	const soon = 5
	for name, c := range map[string]struct {
		limit TaskLimit
		job   Job
		want  int
	}{
		"concurrency":         {TaskLimit{Concurrency: 2}, Job{Guards: Guards{Task: 1}}, 2},
		"rate":                {TaskLimit{Slots: 3, Stop: waits.TaskRate}, Job{Guards: Guards{Task: 1}}, 3},
		"suspended":           {TaskLimit{Stop: waits.TaskSuspended}, Job{Guards: Guards{Task: 1}}, 0},
		"one value":           {TaskLimit{PerValue: 2}, Job{Guards: Guards{Task: 1, Value: 7}}, 2},
		"one value, soon due": {TaskLimit{PerValue: 1}, Job{NotBefore: soon, Guards: Guards{Task: 1, Value: 7}}, 1},
		"one name":            {TaskLimit{}, Job{Guards: Guards{Name: 7}}, 1},
		"one name, soon due":  {TaskLimit{}, Job{NotBefore: soon, Guards: Guards{Name: 7}}, 1},
	} {
		x := adder{Index: New(Limits{WakeAhead: 2 * soon})}
		x.SetTask(1, c.limit)
		for key := range protocol.KeyHash(10) {
			c.job.Key = key
			x.add(10, c.job)
		}
		if got := x.Counts().Wanted; got != c.want {
			t.Errorf("%s: %d slots are wanted, want %d", name, got, c.want)
		}
	}
}

func TestJobsBeyondABurstWaitForTheRate(t *testing.T) {
	for name, c := range map[string]struct {
		limit TaskLimit
		want  waits.Counts
	}{
		"rate":                     {TaskLimit{Burst: 2}, waits.Counts{waits.Slot: 2, waits.TaskRate: 8}},
		"rate below concurrency":   {TaskLimit{Burst: 2, Concurrency: 3}, waits.Counts{waits.Slot: 2, waits.TaskRate: 8}},
		"concurrency below a rate": {TaskLimit{Burst: 2, Concurrency: 1}, waits.Counts{waits.Slot: 1, waits.TaskConcurrency: 9}},
	} {
		x := adder{Index: New(Limits{})}
		x.SetTask(1, c.limit)
		x.add(10, Job{Guards: Guards{Task: 1}})
		if got := x.Waits(); got != c.want {
			t.Errorf("%s: the jobs wait for %v, want %v", name, got, c.want)
		}
	}
}

func TestOlderJobOfAName(t *testing.T) {
	for name, c := range map[string]struct {
		comesBack  Job
		superseded bool
	}{
		"handed back": {Job{}, false},
		"failed":      {Job{Retrying: true}, true},
		"delayed":     {Job{Tried: true, Postponed: true, NotBefore: 50}, true},
		"due later":   {Job{NotBefore: 50}, true},
	} {
		x, g := New(Limits{}), Guards{Name: 7}
		first := startJob(x, x.Add(Job{Seq: 1, Guards: g}, 1))
		if x.Newest(g.Name) != 0 {
			t.Fatalf("%s: a call would merge into the running job", name)
		}
		second := x.Add(Job{Seq: 2, Priority: protocol.PriorityHigh, Guards: g}, 1)
		if x.Newest(g.Name) != second || x.Wait(second) != waits.Unique {
			t.Fatalf("%s: the second job waits for %v", name, x.Wait(second))
		}
		c.comesBack.Seq, c.comesBack.Guards = first.Seq, g
		back := x.Add(c.comesBack, 1)
		endJob(x, first)
		x.Expire(1, func(ID) {})
		if next, _ := x.Next(false, true); next == second || x.Superseded(back) != c.superseded {
			t.Errorf("%s: node %d is next, and the older job is superseded: %t", name, next, x.Superseded(back))
		}
	}
}

func TestGuardsAreAsSmallAsDocumented(t *testing.T) {
	const bucket = unsafe.Sizeof(lockID(0))
	got := []uintptr{unsafe.Sizeof(guard{}), unsafe.Sizeof(laneInfo{}), unsafe.Sizeof(nameLock{}) + bucket, unsafe.Sizeof(valueLock{}) + bucket}
	if want := []uintptr{20, 16, 44, 44}; !slices.Equal(got, want) {
		t.Errorf("sizes: %v, want %v", got, want)
	}
}
