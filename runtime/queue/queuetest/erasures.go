package queuetest

import (
	"pgregory.net/rapid"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

func (f *fixture) erase(r queue.JobRef, want error) {
	f.Helper()
	f.fails("erasing "+r.MessageID, f.features().Erase(f.Context(), f.epoch, r, "by ann"), want)
}

// storeFailed stores jobs that each have one attempt.
func (f *fixture) storeFailed(ids ...string) []queue.JobRef {
	refs := f.store(ids...)
	for _, r := range refs {
		f.apply(queue.Batch{History: []queue.JobAttempt{f.attemptOf(r, 1)}})
	}
	return refs
}

func (f *fixture) attemptsKept(ids ...string) (counts []int) {
	for _, id := range ids {
		counts = append(counts, len(f.inspect(id).History))
	}
	return counts
}

var erasures = []scenario{
	{"the history and the result go, and the id stays", func(f *fixture) {
		refs := f.storeFailed("done", "cancelled", "other")
		f.confirmWith(resultOf(refs[0], "secret"), resultOf(refs[2], "kept"))
		f.apply(cancelOf(refs[1], true))
		f.reopen()
		for _, r := range []queue.JobRef{refs[0], refs[1], refs[0]} {
			f.erase(r, nil)
		}
		f.confirmWith(resultOf(refs[0], "late"))
		f.checkAcrossRestart(func() {
			f.equal("attempts", f.attemptsKept("done", "cancelled", "other"), []int{0, 0, 1})
			f.equal("result", f.result("done"), queue.StoredResult{})
			f.resultsAre(1, int64(len("kept")))
			f.equal("a repeat", f.resubmit("done"), queue.StoreResult{StoreSeq: 1, Verdict: protocol.AlreadyConfirmed})
		})
		audit := f.snapshot().Audit
		last := audit[len(audit)-1]
		f.equal("audit line", []any{last.Action, last.JobRef, last.Text}, []any{queue.AuditErase, refs[0], "by ann"})
		f.forget(refs...)
	}},
	{"a drop erases, and a late attempt adds nothing", func(f *fixture) {
		refs := f.storeFailed("dropped", "other")
		f.deadLetter("bad", refs...)
		f.reopen()
		f.fails("dropping", f.q.Drop(f.Context(), f.epoch, refs[0], "test"), nil)
		f.apply(queue.Batch{History: []queue.JobAttempt{f.attemptOf(refs[0], 2)}})
		f.checkAcrossRestart(func() {
			f.equal("attempts", f.attemptsKept("dropped", "other"), []int{0, 1})
			f.equal("reason", f.inspect("dropped").Reason, "")
		})
		f.erase(refs[0], nil)
	}},
	{"an unfinished job, a dead letter and a successor stay", func(f *fixture) {
		refs := f.storeFailed("stored", "dead", "replaced")
		f.deadLetter("bad", refs[1])
		f.apply(cancelOf(refs[2], true))
		f.apply(replacing(refs[2], queue.StatusCancelled))
		successor := ref("replaced", 4)
		f.apply(queue.Batch{History: []queue.JobAttempt{f.attemptOf(successor, 1)}})
		f.confirmWith(resultOf(successor, "new"))
		for _, r := range append(refs, ref("unknown", 1), queue.JobRef{}) {
			f.erase(r, queue.ErrNotFound)
		}
		f.fails("erasing under an old epoch", f.features().Erase(f.Context(), f.epoch+1, successor, ""), queue.ErrFenced)
		f.equal("attempts", f.attemptsKept("stored", "dead", "replaced"), []int{1, 1, 1})
		f.resultsAre(1, int64(len("new")))
	}},
	{"a result goes after its id is forgotten, but not in the name of an earlier job", func(f *fixture) {
		first := f.store("a")[0]
		f.confirm(first)
		f.forget(first)
		second := f.store("a")[0]
		f.confirmWith(resultOf(second, "secret"))
		f.forget(second)
		f.erase(first, queue.ErrNotFound)
		f.resultsAre(1, int64(len("secret")))
		f.erase(second, nil)
		f.checkAcrossRestart(func() { f.resultsAre(0, 0) })
	}},
	{"the result of an earlier job of the id goes too", func(f *fixture) {
		first := f.store("a")[0]
		f.confirmWith(resultOf(first, "secret"))
		f.forget(first)
		second := f.store("a")[0]
		f.confirm(second)
		f.erase(second, nil)
		f.resultsAre(0, 0)
	}},
}

func (w *walk) erase(rt *rapid.T) {
	r := drawRef(rt, &w.model)
	if w.hasFeatures() {
		w.fixture.erase(r, w.model.erase(r))
	}
}

func (m *model) erase(r queue.JobRef) error {
	j, known := m.jobs[r.MessageID]
	switch {
	case known && j.seq == r.StoreSeq && j.settled():
		j.history, j.result = nil, queue.StoredResult{}
		m.jobs[r.MessageID] = j
	case r.StoreSeq > 0 && m.forgotten[r.MessageID].seq == r.StoreSeq:
		delete(m.forgotten, r.MessageID)
	default:
		return queue.ErrNotFound
	}
	return nil
}
