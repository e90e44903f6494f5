package simulation

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// replaceEvery is the share of the seeds with job features in which users replace jobs.
const replaceEvery = 2

// replaceJobs submits corrections of stored jobs, until the storm ends. A correction keeps the
// options, except that some move to another key.
func (w *flow) replaceJobs() {
	if w.healing {
		return
	}
	w.plan(w.someTime(w.features.requestEvery/2), w.replaceJobs)
	old := w.ledger.bySeq[1+w.rng.Int64N(w.ledger.cursor+1)]
	switch n := w.rng.IntN(4); {
	case n == 0:
		old = w.ledger.anyDead()
	case n < 3 && len(w.ledger.open) > 0:
		old = pick(w.rng, w.ledger.open...)
	}
	if old == nil {
		return
	}
	job := protocol.Job{MessageID: old.ref.MessageID, Headers: maps.Clone(old.job.Headers), Payload: w.payload(1 + w.rng.IntN(maxPayload))}
	if old.schedule.Key != "" && w.chance(0.2) {
		job.Headers[protocol.HeaderKey] = "key" + strconv.Itoa(w.rng.IntN(w.features.keys))
	}
	sub := &submission{job: job, digest: digestOf(job), due: w.now, replaces: true}
	w.ledger.expect(sub)
	s := pick(w.rng, w.submitters...)
	s.source = append(s.source, sub)
}

// planReplacement returns the job that a submission replaces, or nil, as the job service does. The
// plan travels with the submission, so it can be out of date when the controller hears it.
func (l *ledger) planReplacement(sub *submission) *protocol.Replacement {
	old := l.byID[sub.job.MessageID]
	if !sub.replaces || old == nil || old.digest == sub.digest || old.cancelStored && !old.settled {
		return nil
	}
	_, status := l.w.store.lookup(old.ref)
	if status == queue.StatusConfirmed {
		return nil
	}
	r := &protocol.Replacement{StoreSeq: old.ref.StoreSeq, Status: status, Audit: "the simulation replaces"}
	if key := old.schedule.Key; key != "" && key == protocol.KeyOf(sub.job.Headers) {
		r.Place = old.place()
	}
	r.Merge = old.schedule.Unique != 0 && status == queue.StatusStored
	return r
}

// place is the job's position in the order of its key.
func (f *life) place() int64 { return cmp.Or(f.schedule.Place, f.ref.StoreSeq) }

// reopensPlace reports whether f has replaced a job that held up no other job of its key.
func (f *life) reopensPlace(c delivery.ControllerConfig) bool {
	if f.replacesStatus == queue.StatusDeadLettered {
		return c.SkipDeadLetters
	}
	return f.replacesStatus == queue.StatusCancelled || f.replacesStatus == queue.StatusDropped
}

// replaced ends the life of a job whose id the queue has given to another.
func (l *ledger) replaced(old *life, s queue.StoreRequest) {
	if s.Replaces == nil || s.Replaces.StoreSeq != old.ref.StoreSeq || old.confirms > 0 {
		l.w.violate("I-6", "%s was stored as new and is known as %v", old.ref.MessageID, old.ref)
		return
	}
	// Only a faultless world keeps its ordering from the submission to the write.
	if l.w.profile.faultless && l.w.tunables.controller.StrictKeys && s.Schedule != nil && s.Schedule.Place != s.Replaces.Place {
		l.w.violate("strict", "the replacement of %v has place %d, and not %d", old.ref, s.Schedule.Place, s.Replaces.Place)
	}
	if old.dead {
		l.w.meet(metReplacedLetter)
	} else if !old.settled {
		l.w.meet(metReplaced)
		l.close(old)
	}
	old.dead, old.replaced = false, true
}

// enterKey sorts a new job into the order of its key.
func (l *ledger) enterKey(f *life) {
	jobs := l.byKey[f.schedule.Key]
	at, _ := slices.BinarySearchFunc(jobs, f.place()+1, func(other *life, place int64) int { return cmp.Compare(other.place(), place) })
	l.byKey[f.schedule.Key] = slices.Insert(jobs, at, f)
}

// checkReplacements checks that a batch replaces no job that a handler runs or has finished.
func (v *featureView) checkReplacements(stores []queue.StoreRequest) {
	for _, s := range stores {
		if s.Replaces == nil || s.Replaces.Status != queue.StatusStored || !v.newest() {
			continue
		}
		ref := queue.JobRef{MessageID: s.Job.MessageID, StoreSeq: s.Replaces.StoreSeq}
		d := v.dispatch.latest[ref.MessageID]
		held := d != nil && d.ref == ref && !d.heard && v.workers.alive(d.binding) || d == nil && v.recovery.guarded(ref, "") != nil
		if !v.w.ledger.bySeq[ref.StoreSeq].settled && (held || v.dispatch.finished[ref]) {
			v.w.violate("replace", "%s replaces %v, although a handler's success stands or may still come", v.p.name, ref)
		}
	}
}

// noteReplacements keeps the jobs that the controller may have taken out of its backlog to replace
// them. Such a job counts as settling, so none is left once nothing settles.
func (v *featureView) noteReplacements(event delivery.Event) {
	e, _ := event.(delivery.ProducerMessage)
	if m, ok := e.Message.(protocol.Produced); ok && m.Replaces != nil {
		if old := v.w.ledger.bySeq[m.Replaces.StoreSeq]; old != nil {
			v.replacing = append(v.replacing, old)
		}
	}
	if len(v.replacing) > 0 && v.stats().DirtyConfirms == 0 {
		v.replacing = nil
	}
}

// replaces reports whether the controller may be writing the replacement of a job.
func (v *featureView) replaces(f *life) bool { return slices.Contains(v.replacing, f) }

// replacesInKey is replaces for any job of a key.
func (v *featureView) replacesInKey(key string) bool {
	return slices.ContainsFunc(v.replacing, func(f *life) bool { return f.schedule.Key == key })
}
