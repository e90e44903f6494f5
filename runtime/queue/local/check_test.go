package local

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// check walks the whole file and compares its buckets with each other.
func (t *table) check() error {
	var entries, jobs, bodies int
	var results queue.ResultTotals
	counts := map[ledger.Status]int64{}
	v := view{tree: func() (*table, error) { return t, nil }}
	for _, b := range []bucket{rows, dead, tombs} {
		if err := v.scan(b, nil, 0, func(e ledger.Entry) (bool, error) {
			entries++
			counts[e.Status]++
			if !e.Settled() {
				jobs++
			}
			if e.Outcome.HasResult() {
				results = queue.ResultTotals{Results: results.Results + 1, Bytes: results.Bytes + e.ResultInfo().Bytes}
			}
			if e.Outcome.HasResult() && e.Outcome.BodyNumber != 0 {
				bodies++
			}
			return true, nil
		}); err != nil {
			return err
		}
	}
	if counts[ledger.Stored] != t.state.stored || counts[ledger.DeadLettered] != t.state.dead {
		return fmt.Errorf("counted %v, the state says %+v", counts, t.state)
	}
	if err := t.ids.ForEach(func(id, _ []byte) error {
		entries--
		_, _, err := t.ByID(string(id))
		return err
	}); err != nil {
		return err
	}
	if err := t.jobs.ForEach(func(key, _ []byte) error {
		if binary.BigEndian.Uint16(key[8:]) > 0 {
			return nil
		}
		jobs--
		job, err := t.job(int64(binary.BigEndian.Uint64(key)))
		if err != nil {
			return err
		}
		e, ok, err := t.entry(key[:8])
		if err != nil || !ok || e.Settled() || e.MessageID != job.MessageID || e.PayloadBytes != len(job.Payload) {
			return fmt.Errorf("job %q under %x does not belong to %+v, error %w", job.MessageID, key, e, err)
		}
		return nil
	}); err != nil {
		return err
	}
	if err := t.checkIndexes(context.Background(), nil); err != nil {
		return err
	}
	for n := t.nextAttachment(kindResultBody, 1); n > 0; n = t.nextAttachment(kindResultBody, n+1) {
		bodies--
	}
	migrated := t.format == Format && t.meta.Get(keyMigration) == nil
	if migrated && (bodies != 0 || results != t.state.resultTotals() || t.nextAttachment(kindResult, 1) > 0) {
		return fmt.Errorf("counted %+v and %d missing bodies, the state says %+v", results, bodies, t.state.resultTotals())
	}
	if err := t.checkAttachments(); err != nil {
		return err
	}
	if entries != 0 || jobs != 0 {
		return fmt.Errorf("more entries than ids: %d, than jobs: %d", entries, jobs)
	}
	return nil
}

// checkAttachments looks for the history and the details of jobs that have ended.
func (t *table) checkAttachments() error {
	ended := func(k kind, seq int64) bool {
		e, ok, err := t.entry(seqKey(seq))
		return err == nil && !k.lastsFor(&row{Entry: e, deleted: !ok})
	}
	for seq := t.nextAttachment(kindHistory, 1); seq > 0; seq = t.nextAttachment(kindHistory, seq+1) {
		if ended(kindHistory, seq) {
			return fmt.Errorf("the history of job %d is left", seq)
		}
	}
	for number := t.nextAttachment(kindDetails, 1); number > 0; number = t.nextAttachment(kindDetails, number+1) {
		value, _ := t.attachment(kindDetails.key(number)) // a damaged block counts as empty
		for i, slot := range decodeSlots(value) {
			seq := (number-1)*blockJobs + int64(i)
			if slot.details != nil && ended(kindDetails, seq) {
				return fmt.Errorf("the details of job %d are left", seq)
			}
		}
	}
	return nil
}
