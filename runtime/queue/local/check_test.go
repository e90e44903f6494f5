package local

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// check walks the whole file and compares its buckets with each other.
func (t *table) check() error {
	var entries, jobs, aging int
	counts := map[ledger.Status]int64{}
	v := view{tree: func() (*table, error) { return t, nil }}
	for _, b := range []bucket{rows, dead, tombs} {
		if err := v.scan(b, nil, 0, func(e ledger.Entry) (bool, error) {
			entries++
			counts[e.Status]++
			if !e.Settled() {
				jobs++
			}
			if e.Aging() {
				aging++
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
	if err := t.aging.ForEach(func(key, _ []byte) error {
		aging--
		e, ok, err := t.entry(key[8:])
		if err != nil || !ok || !bytes.Equal(agingKey(e), key) {
			return fmt.Errorf("window %x does not belong to %+v, error %w", key, e, err)
		}
		return nil
	}); err != nil {
		return err
	}
	if err := t.checkAttachments(); err != nil {
		return err
	}
	if entries != 0 || jobs != 0 || aging != 0 {
		return fmt.Errorf("more entries than ids: %d, than jobs: %d, than windows: %d", entries, jobs, aging)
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
