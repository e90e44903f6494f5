package backlog

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

type testJob struct {
	Entry[*testJob]
	failed int
}

func (j *testJob) Failures() int { return j.failed }

func idOf(seq int64) string { return fmt.Sprint("job-", seq) }

func bodyOf(seq int64) protocol.Job { return protocol.Job{MessageID: idOf(seq), Payload: []byte{1}} }

// modelJob is a job of the plain model that the backlog is compared with.
type modelJob struct {
	Meta
	job      *testJob // nil while the backlog holds it without its id
	failures int
	loaded   bool
	cold     bool // not loaded and not prefetched
	reading  bool
	urgent   bool
	held     bool
	due      time.Duration // 0 unless delayed
}

func (j *modelJob) runnable() bool { return !j.held && j.due == 0 }
func (j *modelJob) ready() bool    { return j.runnable() && j.loaded }
func (j *modelJob) untried() bool  { return j.ready() && j.failures == 0 }
func (j *modelJob) isCold() bool   { return j.runnable() && j.cold }
func (j *modelJob) wanted() bool   { return j.runnable() && !j.loaded && !j.cold && !j.reading }

// model applies each operation to a Backlog and to a list in store order.
type model struct {
	t       *testing.T
	random  *rand.Rand
	backlog *Backlog[*testJob]

	jobs    []*modelJob
	yield   int
	now     time.Duration
	lastSeq int64
	outside []*testJob // taken or removed, and free to come back
	reading []*testJob
}

func TestBacklogMatchesAPlainModel(t *testing.T) {
	for seed := range testkit.Rounds(uint64(50)) {
		m := &model{t: t, random: rand.New(rand.NewPCG(seed, 1))}
		m.load()
		operations := []func(){
			m.add, m.add, m.add, m.take, m.take, m.remove, m.putBack, m.putBack, m.release,
			m.prefetch, m.startRead, m.startRead, m.finishRead, m.finishRead, m.sample, m.rarely,
		}
		for step := range 500 {
			operations[m.random.IntN(len(operations))]()
			m.check()
			if t.Failed() {
				t.Fatalf("seed %d, step %d", seed, step)
			}
		}
	}
}

func (m *model) check() {
	var want Counts
	var seqs, got []int64
	for _, j := range m.jobs {
		want.Bytes += int64(j.Size)
		seqs = append(seqs, j.Seq)
	}
	want.Runnable, want.Ready = len(m.where((*modelJob).runnable)), len(m.where((*modelJob).ready))
	want.Cold, want.Jobs = len(m.where((*modelJob).isCold)), len(m.jobs)
	reasons := waits.Counts{waits.Slot: int64(want.Runnable), waits.Recovery: int64(len(m.where(func(j *modelJob) bool { return j.held })))}
	for _, j := range m.where(func(j *modelJob) bool { return j.due > 0 }) {
		reasons[j.Wait]++
	}
	if got := m.backlog.Waits(); got != reasons {
		m.t.Errorf("waits %v, want %v", got, reasons)
	}
	if got := m.backlog.Counts(); got != want {
		m.t.Errorf("counts %+v, want %+v", got, want)
	}
	for _, j := range m.backlog.Jobs() {
		got = append(got, j.Seq)
	}
	if slices.Sort(got); !slices.Equal(got, seqs) {
		m.t.Errorf("jobs %v, want %v", got, seqs)
	}
	m.expect("next", m.backlog.Next(), m.next())
	var oldest int64
	if due := m.where(func(j *modelJob) bool { return j.due == 0 }); len(due) > 0 {
		oldest = due[0].Seq
	}
	if got := m.backlog.Oldest(); got != oldest {
		m.t.Errorf("oldest %d, want %d", got, oldest)
	}
}

// next is the order of dispatch: the oldest untried job or the retry with the fewest failures,
// whichever is older, unless the retries have to yield.
func (m *model) next() *modelJob {
	untried := least(m.where((*modelJob).untried), byAge)
	retries := m.where(func(j *modelJob) bool { return j.ready() && j.failures > 0 })
	retry := least(retries, func(j *modelJob) int { return j.failures })
	if untried == nil || retry != nil && m.yield == 0 && retry.Seq < untried.Seq {
		return retry
	}
	return untried
}

// load starts a new backlog, as after a restart or a reload. Some of the untried jobs stay in memory.
func (m *model) load() {
	m.backlog = New(func() *testJob { return new(testJob) })
	m.yield, m.outside, m.reading = 0, nil, nil
	for range m.random.IntN(20) {
		m.jobs = append(m.jobs, &modelJob{Meta: m.newMeta()})
	}
	var packed Packed
	for _, j := range m.jobs {
		if j.job == nil || j.failures > 0 || m.random.IntN(3) == 0 {
			*j = modelJob{Meta: j.Meta, cold: true}
			j.Wait = 0 // it is not packed
			packed.Add(j.Meta, idOf(j.Seq))
		}
	}
	m.backlog.RestorePacked(&packed)
	hold, cold := m.random.IntN(2) == 0, false
	for _, j := range m.jobs {
		if j.job != nil {
			m.backlog.Restore(j.job)
			if j.due == 0 {
				cold = cold || !j.loaded
				*j = modelJob{Meta: j.Meta, job: j.job, loaded: !cold, cold: cold}
			}
		}
		j.held = hold && j.due == 0
	}
	if hold {
		m.backlog.Hold()
	}
}

func (m *model) rarely() {
	switch m.random.IntN(8) {
	case 0:
		m.load()
	case 1, 2:
		m.backlog.Unhold()
		for _, j := range m.jobs {
			j.held = false
		}
	case 3, 4:
		m.backlog.RetrySucceeded()
		m.yield = 0
	default:
		m.backlog.RetryFailed(time.Second)
		m.yield = min(m.yield+2*yieldPerRetry, maxYield)
	}
}

func (m *model) newMeta() Meta {
	m.lastSeq += 1 + m.random.Int64N(3)
	return Meta{Seq: m.lastSeq, Size: 1 + m.random.Int32N(1000), Attempts: m.random.Int32N(3)}
}

func (m *model) add() {
	meta := m.newMeta()
	j := &modelJob{Meta: meta, loaded: true, job: &testJob{Meta: meta, Body: bodyOf(meta.Seq)}}
	if m.random.IntN(3) == 0 {
		j.job.Body.Payload, j.loaded, j.cold = nil, false, true
	}
	if kept := m.backlog.Add(j.job); kept != j.loaded {
		m.t.Errorf("job %d: kept %t, payload in memory %t", j.Seq, kept, j.loaded)
	}
	if j.cold {
		j.job = nil
	}
	m.jobs = append(m.jobs, j)
}

func (m *model) take() {
	if j := m.next(); j != nil {
		m.backlog.Take(j.job)
		if j.failures == 0 {
			m.yield = max(0, m.yield-1)
		}
		m.left(j)
	}
}

func (m *model) remove() {
	if len(m.jobs) == 0 {
		return
	}
	j := m.jobs[m.random.IntN(len(m.jobs))]
	if holds := m.backlog.Holds(j.Seq); holds != (j.job == nil) {
		m.t.Errorf("job %d: Holds is %t", j.Seq, holds)
	}
	if j.job == nil {
		m.expect("another id", m.backlog.Find(queue.JobRef{MessageID: "other", StoreSeq: j.Seq}), nil)
		j.job = m.backlog.Find(queue.JobRef{MessageID: idOf(j.Seq), StoreSeq: j.Seq})
		m.expect("found", j.job, j)
	}
	m.backlog.Remove(j.job)
	m.left(j)
}

func (m *model) left(j *modelJob) {
	if j.job.Queued() || m.backlog.Holds(j.Seq) {
		m.t.Errorf("job %d has not left", j.Seq)
	}
	m.jobs = slices.DeleteFunc(m.jobs, func(other *modelJob) bool { return other == j })
	m.outside = append(m.outside, j.job)
}

func (m *model) putBack() {
	if len(m.outside) == 0 {
		return
	}
	i := m.random.IntN(len(m.outside))
	job := m.outside[i]
	m.outside = slices.Delete(m.outside, i, i+1)
	job.failed += m.random.IntN(2)
	if m.random.IntN(4) == 0 {
		job.Body.Payload = nil
	}
	j := &modelJob{Meta: job.Meta, job: job, failures: job.failed, loaded: job.Loaded()}
	if m.random.IntN(2) == 0 {
		j.due = m.now + time.Duration(1+m.random.IntN(8))
		j.Wait = []waits.Reason{waits.Backoff, waits.Oversize}[m.random.IntN(2)]
		m.backlog.Delay(job, j.Wait, j.due)
	} else {
		m.backlog.Requeue(job)
	}
	m.jobs = append(m.jobs, j)
	slices.SortFunc(m.jobs, func(a, b *modelJob) int { return cmp.Compare(a.Seq, b.Seq) })
}

func (m *model) release() {
	m.now++
	m.backlog.Release(m.now)
	for _, j := range m.where(func(j *modelJob) bool { return j.due <= m.now }) {
		j.due = 0
	}
}

// prefetch asks without room in memory, which must read exactly what the demand lacks.
func (m *model) prefetch() {
	cold := m.where((*modelJob).isCold)
	lacking := m.random.IntN(5) - 1
	m.backlog.Prefetch(len(m.where((*modelJob).runnable))-len(cold)+lacking, false)
	for range min(lacking, len(cold)) {
		// Jobs that are still in memory from before a load go first.
		j := least(m.where((*modelJob).isCold), func(j *modelJob) int {
			if j.job != nil {
				return 0
			}
			return 1
		})
		j.cold = false
	}
}

func (m *model) startRead() {
	want := least(m.where((*modelJob).wanted), func(j *modelJob) int {
		if j.urgent {
			return -1
		}
		return j.failures
	})
	got, _ := m.backlog.NextRead(0, 0)
	if m.expect("next read", got, want); got != nil && want != nil {
		m.backlog.StartRead()
		want.reading, m.reading = true, append(m.reading, got)
	}
}

// finishRead ends the oldest read. Its job may have left since, or have come back.
func (m *model) finishRead() {
	if len(m.reading) == 0 {
		return
	}
	job := m.reading[0]
	m.reading = m.reading[1:]
	j := least(m.where(func(j *modelJob) bool { return j.Seq == job.Seq && (j.reading || j.wanted()) }), byAge)
	switch {
	case job.Fetching() != (j != nil):
		m.t.Errorf("job %d: Fetching is %t", job.Seq, job.Fetching())
	case j == nil:
		m.backlog.RetryRead(job)
	case m.random.IntN(4) == 0:
		m.backlog.RetryRead(job)
		j.reading = false
	default:
		m.backlog.Identify(job, idOf(job.Seq))
		m.backlog.FinishRead(job, bodyOf(job.Seq))
		j.job, j.loaded, j.reading, j.urgent = job, true, false, false
	}
}

func (m *model) sample() {
	upTo := m.random.Int64N(m.lastSeq + 1)
	want := least(m.where(func(j *modelJob) bool {
		return j.runnable() && j.failures == 0 && !j.reading && j.Seq <= upTo
	}), func(j *modelJob) int { return -int(j.Seq) })
	m.expect("sample", m.backlog.Sample(upTo), want)
	if want != nil {
		m.expect("the same sample", m.backlog.Sample(0), want)
		want.cold, want.urgent = false, !want.loaded
	}
	m.backlog.ForgetSample()
}

func (m *model) where(matches func(*modelJob) bool) []*modelJob {
	return slices.DeleteFunc(slices.Clone(m.jobs), func(j *modelJob) bool { return !matches(j) })
}

// least returns the oldest of the jobs with the lowest key, or nil.
func least(jobs []*modelJob, key func(*modelJob) int) *modelJob {
	if len(jobs) == 0 {
		return nil
	}
	return slices.MinFunc(jobs, func(a, b *modelJob) int { return cmp.Compare(key(a), key(b)) })
}

func byAge(j *modelJob) int { return int(j.Seq) }

func (m *model) expect(what string, got *testJob, want *modelJob) {
	m.t.Helper()
	var gotMeta, wantMeta Meta
	if got != nil {
		gotMeta = got.Meta
	}
	if want != nil {
		wantMeta = want.Meta
	}
	if gotMeta != wantMeta {
		m.t.Errorf("%s: %+v, want %+v", what, gotMeta, wantMeta)
	}
}
