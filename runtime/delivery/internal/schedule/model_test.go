package schedule

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// model states the rules of an Index by looking at every job.
type model struct {
	limits   Limits
	now      int64
	jobs     map[int64]Job
	expired  map[int64]bool
	occupied map[protocol.KeyHash]int
	dead     map[int64]protocol.KeyHash
	failing  map[protocol.KeyHash]bool
	granted  protocol.KeyHash
}

// expect returns the counts, and the jobs that may start.
func (m *model) expect() (n Counts, reasons waits.Counts, startable map[int64]bool) {
	startable = map[int64]bool{}
	dueJobs := map[protocol.KeyHash]int64{}
	byKey, occupied := map[protocol.KeyHash][]Job{}, maps.Clone(m.occupied)
	for _, seq := range slices.Sorted(maps.Keys(m.jobs)) {
		j := m.jobs[seq]
		n.Bytes += int64(j.Size)
		switch {
		case m.expired[seq]:
			reasons[waits.Expiry]++
			occupied[j.Key]++
			continue
		case j.NotBefore > m.now:
			reasons[j.Wait]++
		default:
			dueJobs[j.Key]++
		}
		byKey[j.Key] = append(byKey[j.Key], j)
	}
	delete(occupied, 0)
	for _, count := range occupied {
		n.Occupied += count
	}
	for key, jobs := range byKey {
		limit := math.MaxInt32
		if key != 0 && m.limits.PerKey > 0 {
			limit = m.limits.PerKey
		}
		if key != 0 && m.limits.Strict {
			limit, jobs = 1, jobs[:1]
			if m.blocked(jobs[0]) {
				n.BlockedKeys++
				reasons[waits.KeyDead] += dueJobs[key]
				continue
			}
		}
		room, due, wanted := max(0, limit-occupied[key]), 0, 0
		for _, j := range jobs {
			if j.NotBefore <= m.now {
				due++
				startable[j.Seq] = room > 0
			}
			if j.NotBefore <= m.now+int64(m.limits.WakeAhead) {
				wanted++
			}
		}
		runnable, successors := min(room, due), min(limit, wanted)-min(room, wanted)
		wanted = min(room, wanted)
		if m.failing[key] {
			runnable, wanted, successors = min(runnable, 1), min(wanted, 1), 0
		}
		if m.failing[key] && key != m.granted {
			runnable = 0
			for _, j := range jobs {
				startable[j.Seq] = false
			}
		}
		n.Wanted, n.Successors = n.Wanted+wanted, n.Successors+successors
		blocked := waits.KeyBusy
		if m.failing[key] {
			blocked = waits.KeyFailing
		}
		reasons[blocked] += dueJobs[key] - int64(runnable)
		reasons[waits.Slot] += int64(runnable)
	}
	for key, count := range m.unfinished() {
		if key != 0 && m.limits.MaxJobs > 0 && count >= m.limits.MaxJobs {
			n.FullKeys++
		}
	}
	return n, reasons, startable
}

func (m *model) unfinished() map[protocol.KeyHash]int {
	counts := maps.Clone(m.occupied)
	for _, j := range m.jobs {
		counts[j.Key]++
	}
	return counts
}

func (m *model) forgetFailures(key protocol.KeyHash) {
	delete(m.failing, key)
	if m.granted == key {
		m.granted = 0
	}
}

func (m *model) blocked(head Job) bool {
	for seq, key := range m.dead {
		if key == head.Key && seq < head.Seq && !m.limits.SkipDeadLetters {
			return true
		}
	}
	return false
}

func randomLimits(rng *rand.Rand) Limits {
	return Limits{
		PerKey: rng.IntN(3), MaxJobs: rng.IntN(4), Strict: rng.IntN(2) == 0, SkipDeadLetters: rng.IntN(3) == 0, WakeAhead: 5 << rng.IntN(3),
	}
}

// trial applies random operations to an Index and its model.
type trial struct {
	model
	rng       *rand.Rand
	x         *Index
	last      int64
	out, lost []Job // running, and dead letters
}

func (r *trial) add(j Job) {
	r.jobs[j.Seq] = j
	r.x.Add(j, r.now)
}

func (r *trial) remove(id ID) {
	j := r.x.Job(id)
	r.x.Remove(id)
	delete(r.jobs, j.Seq)
	delete(r.expired, j.Seq)
	r.occupied[j.Key]++
	r.out = append(r.out, j)
}

func (r *trial) pick(from *[]Job) Job {
	i := r.rng.IntN(len(*from))
	j := (*from)[i]
	*from = slices.Delete(*from, i, i+1)
	return j
}

func (r *trial) step() {
	rng, x := r.rng, r.x
	switch op := rng.IntN(22); {
	case op < 5:
		r.last++
		r.add(Job{
			Seq: r.last, Size: rng.Int32N(100), Key: protocol.KeyHash(rng.IntN(6) * 16), Priority: protocol.Priority(rng.IntN(3)),
			NotBefore: rng.Int64N(2) * (r.now + rng.Int64N(40)), Expires: rng.Int64N(3) / 2 * (r.now + rng.Int64N(60)),
			Wait: []waits.Reason{waits.StartTime, waits.Backoff}[r.last%2],
		})
	case op < 10:
		if id, _ := x.Next(false, op == 5); id != 0 {
			x.Charge(x.Job(id).Key, 0, x.Job(id).Priority)
			if x.UseTrial(x.Job(id).Key) {
				r.granted = 0
			}
			r.remove(id)
		}
	case op < 15 && len(r.out) > 0:
		r.settle(r.pick(&r.out))
	case op == 15 && len(r.lost) > 0:
		j := r.pick(&r.lost)
		if rng.IntN(2) == 0 {
			r.add(j)
		}
		delete(r.dead, j.Seq)
		x.RemoveDeadLetter(j.Seq)
	case op == 16:
		if id := x.Find(rng.Int64N(r.last + 1)); id != 0 {
			r.remove(id)
		}
	case op == 17 && rng.IntN(5) == 0:
		r.limits = randomLimits(rng)
		x.SetLimits(r.limits)
	case op >= 20:
		r.granted = 0
		if x.GrantTrial(true) {
			r.granted = x.keys.at(x.granted).hash
		}
	default:
		r.now += rng.Int64N(5)
	}
	x.Expire(r.now, func(ID) {})
	x.Advance(r.now, func(ID) {})
	heads := map[protocol.KeyHash]Job{}
	for seq, j := range r.jobs {
		r.expired[seq] = j.Expires != 0 && j.Expires <= r.now
		if head, ok := heads[j.Key]; !r.expired[seq] && (!ok || seq < head.Seq) {
			heads[j.Key] = j
		}
	}
	for key, head := range heads {
		if r.limits.Strict && r.blocked(head) {
			r.forgetFailures(key)
		}
	}
}

func (r *trial) settle(j Job) {
	switch r.rng.IntN(8) {
	case 0:
		r.add(j)
		r.x.Refund(j.Key, 0, j.Priority)
	case 1:
		j.Tried, j.Postponed, j.NotBefore = true, false, r.now+r.rng.Int64N(20)
		r.add(j)
		for range FailureRun {
			r.x.RecordFailure(j.Key, new(Streak), true, false)
		}
		r.failing[j.Key] = j.Key != 0
	case 4:
		j.Tried, j.Postponed, j.NotBefore = true, true, r.now+r.rng.Int64N(20)
		r.add(j)
	case 3:
		r.x.RecordSuccess(j.Key)
		r.forgetFailures(j.Key)
	case 2:
		r.dead[j.Seq], r.lost = j.Key, append(r.lost, j)
		r.x.AddDeadLetter(DeadLetter{Key: j.Key, Seq: j.Seq, Place: j.Place})
	}
	r.occupied[j.Key]--
	r.x.Vacate(j.Key)
	if r.unfinished()[j.Key] == 0 {
		r.forgetFailures(j.Key)
	}
}

func TestIndexAgreesWithANaiveModel(t *testing.T) {
	for seed := range uint64(30) {
		r := &trial{rng: rand.New(rand.NewPCG(seed, 0))}
		r.model = model{
			limits: randomLimits(r.rng), now: 1, jobs: map[int64]Job{}, expired: map[int64]bool{},
			occupied: map[protocol.KeyHash]int{}, dead: map[int64]protocol.KeyHash{}, failing: map[protocol.KeyHash]bool{},
		}
		r.x = New(r.limits)
		for step := range 500 {
			r.step()
			want, reasons, startable := r.expect()
			if got := r.x.Counts(); got != want {
				t.Fatalf("seed %d, step %d: counts (-want +got):\n%s", seed, step, cmp.Diff(want, got))
			}
			var listed []int64
			var listedReasons waits.Counts
			waitOf := r.x.Waiter()
			for _, id := range r.x.After(0, math.MaxInt32) {
				j := r.x.Job(id)
				listed = append(listed, j.Seq)
				if j != r.jobs[j.Seq] || r.x.MayStart(id) != startable[j.Seq] {
					t.Fatalf("seed %d, step %d: %+v may start: %t; want %+v", seed, step, j, r.x.MayStart(id), r.jobs[j.Seq])
				}
				listedReasons[waitOf(id)]++
			}
			if !slices.Equal(listed, slices.Sorted(maps.Keys(r.jobs))) || listedReasons != reasons || r.x.Waits() != reasons {
				t.Fatalf("seed %d, step %d: listed %v, which wait for %v; counted %v, want %v", seed, step, listed, listedReasons, r.x.Waits(), reasons)
			}
			if id, _ := r.x.Next(false, false); (id == 0) != (reasons[waits.Slot] == 0) || id != 0 && !startable[r.x.Job(id).Seq] {
				t.Fatalf("seed %d, step %d: node %d is next; these may start: %v", seed, step, id, startable)
			}
		}
	}
}

func TestKeysLeaveWithTheirLastJob(t *testing.T) {
	x := New(Limits{Strict: true})
	const jobs = 3 * slabChunk
	for seq := range int64(jobs) {
		x.Add(Job{Seq: seq + 1, Key: protocol.KeyHash(seq + 1)}, 1)
	}
	for range jobs {
		id, _ := x.Next(false, false)
		key := x.Job(id).Key
		x.Remove(id)
		x.Vacate(key)
	}
	if chunks := len(x.nodes.chunks) + len(x.keys.chunks); chunks != 0 {
		t.Errorf("an empty index keeps %d chunks", chunks)
	}
}

func TestJobsAndKeysAreAsSmallAsDocumented(t *testing.T) {
	if job, key := unsafe.Sizeof(node{}), unsafe.Sizeof(key{})+unsafe.Sizeof(keyID(0)); job > 80 || key > 84 {
		t.Errorf("a job takes %d bytes and a key %d", job, key)
	}
}

func TestAdvanceDoesBoundedWork(t *testing.T) {
	x := New(Limits{})
	for seq := range int64(3 * advanceBatch) {
		x.Add(Job{Seq: seq + 1, NotBefore: 100}, 1)
	}
	for call := 1; call <= 3; call++ {
		if at := x.NextDeadline(); at != 100 {
			t.Fatalf("the deadline before call %d is %d", call, at)
		}
		if x.Advance(100, func(ID) {}); x.Runnable() != call*advanceBatch {
			t.Fatalf("%d jobs are runnable after call %d", x.Runnable(), call)
		}
	}
}

// The key is busy with a high job whenever low jobs have a turn, and other work starts new rounds.
func TestLimitedKeyStarvesNoneOfItsPriorities(t *testing.T) {
	x := New(Limits{PerKey: 1})
	x.Add(Job{Seq: 1, Key: 7, Priority: protocol.PriorityLow}, 1)
	for seq := int64(2); seq <= 2+Round; seq++ {
		x.Add(Job{Seq: seq, Key: 7, Priority: protocol.PriorityHigh}, 1)
		id, _ := x.Next(true, false)
		j := x.Job(id)
		if j.Seq == 1 {
			return
		}
		x.Charge(j.Key, 0, j.Priority)
		x.Remove(id)
		x.StartRound()
		x.Vacate(j.Key)
	}
	t.Error("the low job had no turn in a whole round")
}

func TestKeyYieldsTheTurnInWhichItWouldServeAStarvedPriority(t *testing.T) {
	const busy, other protocol.KeyHash = 7, 8
	x := New(Limits{PerKey: 100})
	x.Add(Job{Seq: 1, Key: busy, Priority: protocol.PriorityLow}, 1)
	for seq := range int64(Round + 1) {
		x.Add(Job{Seq: 2 + seq, Key: busy, Priority: protocol.PriorityHigh}, 1)
	}
	next := func() (ID, Job) {
		id, _ := x.Next(false, false)
		return id, x.Job(id)
	}
	for range Round {
		id, j := next()
		x.Charge(j.Key, 0, j.Priority)
		x.Remove(id)
		x.StartRound()
	}
	x.Add(Job{Seq: 100, Key: other, Priority: protocol.PriorityHigh}, 1)
	if _, j := next(); j.Seq != 1 {
		t.Fatalf("job %d has the turn, want the starved one", j.Seq)
	}
	x.Yield(busy, false, func(key protocol.KeyHash) bool { return key == other })
	if _, j := next(); j.Key != other {
		t.Errorf("job %d has the turn after the yield, want that of the other key", j.Seq)
	}
}
