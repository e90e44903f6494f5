package batches

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue"
)

// model plays clients that die, and a producer that crashes, between any two writes.
type model struct {
	*flow
	random *rand.Rand
	ids    []string
	// By the batch's id: its jobs, whether it must be closed, and the number of callbacks when one of its
	// jobs last started.
	members map[string][]string
	closed  map[string]bool
	started map[string]int
	batchOf map[string]string
}

// crash restarts the producer with some chance, and reports whether it did.
func (m *model) crash() bool {
	if m.random.IntN(4) > 0 {
		return false
	}
	m.stop()
	m.start()
	return true
}

func (m *model) status(id string) string {
	job, _, err := m.q.Lookup(m.t.Context(), id)
	m.must(err)
	return job.Status
}

func (m *model) callbacksOf(batch string) int {
	return len(slices.DeleteFunc(m.callbacks(), func(c queue.Callback) bool { return c.MessageID != batch }))
}

func (m *model) noteStart(id string) { m.started[m.batchOf[id]] = m.callbacksOf(m.batchOf[id]) }

// submit is one request, which nobody repeats.
func (m *model) submit(name, id string, replace bool) {
	intent, err := m.Announce(m.t.Context(), submission("ann", name, replace, id))
	if err != nil || m.crash() {
		return
	}
	job := m.store("ann", id, replace)
	if batch := ID("ann", name); m.batchOf[id] == "" {
		m.ids, m.members[batch], m.batchOf[id], m.closed[batch] = append(m.ids, id), append(m.members[batch], id), batch, false
	}
	if job.New {
		m.noteStart(id)
		m.endOthers(id)
	}
	m.maybeEnd(id)
	switch {
	case m.crash():
	case m.random.IntN(4) == 0:
		_ = intent.Finish(m.t.Context(), nil, true)
	default:
		_ = intent.Finish(m.t.Context(), []Job{job}, false)
	}
}

func (m *model) redrive(id string) {
	if m.status(id) != queue.StatusDeadLettered {
		return
	}
	if m.random.IntN(2) == 0 {
		_ = m.BeginRedrive(m.t.Context(), m.batchOf[id]) // and its client dies
	}
	intent, err := m.Announce(m.t.Context(), Submission{Redrive: true, Jobs: []Job{{MessageID: id, StoreSeq: m.ref(id).StoreSeq}}})
	if err != nil || m.crash() {
		return
	}
	m.move(queue.StatusStored, id)
	m.noteStart(id)
	m.endOthers(id)
	m.maybeEnd(id)
	if !m.crash() {
		intent.Release()
	}
}

// endOthers may end the rest of a batch while a job is on its way into it, which must not complete it.
func (m *model) endOthers(id string) {
	if m.random.IntN(3) > 0 {
		return
	}
	batch := m.batchOf[id]
	m.move(queue.StatusDeadLettered, slices.DeleteFunc(slices.Clone(m.members[batch]), func(other string) bool { return other == id })...)
	_ = m.Flush(m.t.Context())
	if m.callbacksOf(batch) > m.started[batch] {
		m.t.Fatalf("batch %s has completed without %s", batch, id)
	}
}

func (m *model) maybeEnd(id string) {
	ends := []string{queue.StatusConfirmed, queue.StatusDeadLettered, queue.StatusDeadLettered, queue.StatusCancelled, queue.StatusDropped}
	if n := m.random.IntN(len(ends) + 1); n < len(ends) {
		m.move(ends[n], id)
	}
}

func (m *model) step() {
	name := fmt.Sprint(m.random.IntN(3))
	if len(m.ids) == 0 || m.random.IntN(8) == 0 {
		m.submit(name, fmt.Sprint("job-", m.random.Int64()), false)
		return
	}
	id := m.ids[m.random.IntN(len(m.ids))]
	switch n := m.random.IntN(100); {
	case n < 10:
		m.submit(name, id, n < 7)
	case n < 18:
		m.submit("", id, true)
	case n < 35:
		m.redrive(id)
	case n < 70:
		m.maybeEnd(id)
	case n < 80:
		b, err := m.Close(m.t.Context(), ID("ann", name))
		if err == nil && b != nil && b.Name == name {
			m.closed[b.ID()] = true
		}
	case n < 90:
		m.pass(time.Duration(m.random.IntN(3)) * 10 * time.Second)
	case n < 96:
		m.q.loseAnswers.Store(n == 90)
		m.q.full.Store(n == 91)
	default:
		m.crash()
	}
}

// checkComplete checks that a batch which says that it is complete has all its jobs, and none to run.
func (m *model) checkComplete(ctx context.Context) {
	if m.q.full.Load() || m.Flush(ctx) != nil { // the counts lag
		return
	}
	for id, members := range m.members {
		b := m.get(id)
		if b == nil || b.Size != int64(len(members)) {
			m.t.Fatalf("batch %s is %+v, and has the jobs %v", id, b, members)
		}
		if b.State() == StateComplete && slices.ContainsFunc(members, func(job string) bool { return m.status(job) == queue.StatusStored }) {
			m.t.Fatalf("batch %s is complete, but one of %v is stored", id, members)
		}
	}
}

func (m *model) checkEnd(ctx context.Context) {
	m.q.loseAnswers.Store(false)
	m.q.full.Store(false)
	m.crash()
	m.pass(maxRetry)
	for _, id := range m.ids {
		m.move(queue.StatusDeadLettered, id)
	}
	m.pass(30 * time.Second)
	for id, members := range m.members {
		sent := m.callbacksOf(id) // before any request wakes the tracker
		b := m.get(id)
		stored, err := m.Members(ctx, b, 0, b.Size)
		m.must(err)
		want, got := map[string]string{}, map[string]string{}
		var counts Counts
		for _, job := range members {
			want[job] = m.status(job)
			*counts.of(want[job])++
		}
		for _, member := range stored {
			got[member.ID] = member.State
		}
		if diff := cmp.Diff(want, got) + cmp.Diff(counts, b.Counts); diff != "" {
			m.t.Errorf("batch %s (-want +got):\n%s", id, diff)
		}
		if m.closed[id] && (b.State() != StateComplete || sent <= m.started[id]) {
			m.t.Errorf("batch %s is %s, with %d callbacks since its last job started", id, b.State(), sent-m.started[id])
		}
	}
	if left, err := m.q.ListMetadata(ctx, firstIntentKey, lastIntentKey, 1); err != nil || len(left) > 0 {
		m.t.Errorf("an intent is left: %v; error %v", left, err)
	}
}

// The invariants of docs/design/batches.md hold wherever clients and the producer die.
func TestMembersAgreeWithTheQueue(t *testing.T) {
	for seed := range testkit.Rounds(uint64(200)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withFlow(t, func(f *flow) {
				m := &model{
					flow: f, random: rand.New(rand.NewPCG(seed, 0)),
					members: map[string][]string{}, closed: map[string]bool{}, started: map[string]int{}, batchOf: map[string]string{},
				}
				for range 20 + seed%100 {
					m.step()
					if m.random.IntN(3) == 0 { // a check also writes the changes
						m.checkComplete(f.t.Context())
					}
				}
				m.checkEnd(f.t.Context())
			})
		})
	}
}
