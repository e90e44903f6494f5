package ledger

import (
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// hasLegacyName reports whether the job got its unique name before format 7.
func (d *Details) hasLegacyName() bool { return d.Schedule.Unique != 0 && !d.NameHasKey }

// uniqueName returns the name that a new call of the job would have. A key that equals the type is
// taken for the flow's default key, which no name covers.
func (d *Details) uniqueName() protocol.KeyHash {
	if !d.hasLegacyName() || d.Schedule.Key == d.Type {
		return d.Schedule.Unique
	}
	return protocol.NameInKey(d.Schedule.Unique, d.Schedule.Key)
}

// setName gives the job a unique name of the current kind, or none.
func (d *Details) setName(name protocol.KeyHash) {
	d.Schedule.Unique = name
	d.NameHasKey = name != 0
}

// DeadKey returns the entry's element of queue.State.DeadKeys, if it has one.
func (e *Entry) DeadKey() (queue.DeadKey, bool) {
	if e.Status != DeadLettered {
		return queue.DeadKey{}, false
	}
	d := e.Details.Value()
	key := queue.DeadKey{
		Key: protocol.HashKey(d.Schedule.Key), StoreSeq: e.StoreSeq, Place: d.Schedule.Place, Unique: d.uniqueName(),
		FailureJob: protocol.IsFailureJob(e.MessageID), Legacy: d.hasLegacyName() && d.Deaths == 0,
	}
	return key, key.Key != 0 || key.Unique != 0
}

// failureTaskOf returns the task that gets a copy of the entry when it dies, or nothing.
func (b *Batch) failureTaskOf(e *Entry) string {
	if protocol.IsFailureJob(e.MessageID) {
		return ""
	}
	return b.failureTasks[e.Details.Value().Type]
}

// deadLetters plans the dead letters of a batch. One that is to get a failure job needs a name to share with it.
func (p *planner) deadLetters(batch *Batch) error {
	for _, r := range batch.deadLetters {
		if err := p.update("dead-letter", r.JobRef, func(e *Entry) bool {
			died := e.markDeadLetter(r, p.now)
			if d := e.Details.Value(); died && d.Schedule.Unique == 0 && batch.failureTaskOf(e) != "" {
				d.setName(protocol.PrivateName(e.StoreSeq))
				e.Details = NewDetails(d)
			}
			return died
		}); err != nil {
			return err
		}
	}
	return nil
}
