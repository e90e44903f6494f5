package local

import (
	"cmp"
	"context"
	"fmt"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
	"github.com/workpulling/workpulling/runtime/store"
)

const (
	// migrationChunk is how many records one group of a migration moves, and tightChunk how many on a full volume.
	migrationChunk = 500
	tightChunk     = 32
	// migrationRoom is more than a whole chunk adds to the tree before the flush removes what it has replaced.
	migrationRoom = 2 << 20
)

func (t *table) requireMigration() { t.put(t.meta, keyMigration, seal(keyMigration, []byte{1})) }

// migration moves what earlier formats and imports keep apart into the entries. Its steps are ordinary
// groups, so a crash leaves a sound queue, and the next load continues with what is left.
type migration struct {
	// after is the sequence or number that the current step has reached.
	after int64
	// lacksTypes is set if the volume had no room for some types. The next load adds them.
	lacksTypes bool
}

// migrationStep handles at most limit records, and returns how many.
type migrationStep struct {
	what string
	run  func(d *draft, limit int) (int, error)
}

// migrate does nothing if the tree is up to date.
func (q *Queue) migrate(ctx context.Context) error {
	due, err := readView(ctx, q, func(v *view) (bool, error) {
		return v.lockedTree.format < formatOutcomes || v.lockedTree.meta.Get(keyMigration) != nil, nil
	})
	if err != nil || !due {
		return err
	}
	if _, err := exclusively(ctx, q, func() (int, error) { return 0, cmp.Or(q.admit(), q.flushAll()) }); err != nil {
		return err
	}
	m := &migration{}
	for _, step := range []migrationStep{
		{"results", m.results}, // first, because that makes room
		{"waiting jobs", m.types(rows)}, {"dead letters", m.types(dead)}, {"callbacks", m.callbacks},
		{"other finished jobs", m.summaries},
	} {
		m.after = 0
		if _, err := exclusively(ctx, q, func() (int, error) { return 0, q.repackNow() }); err != nil {
			return err
		}
		for total := 0; ; {
			n, err := exclusively(ctx, q, func() (int, error) { return q.migrateChunk(step) })
			if err != nil {
				return fmt.Errorf("migrating the %s to format %d: %w", step.what, Format, err)
			}
			if n == 0 {
				break
			}
			total += n
			store.ReportProgress(ctx, fmt.Sprintf("%d %s migrated to format %d", total, step.what, Format))
		}
	}
	_, err = exclusively(ctx, q, func() (int, error) { return 0, q.finishMigration(m) })
	return err
}

// repackNow needs the committer. Each step splits the full pages of a bucket, and the next needs their room.
func (q *Queue) repackNow() error {
	if err := q.flushAll(); err != nil {
		return err
	}
	q.repacker.pause = 0
	q.repack()
	return nil
}

// migrateChunk needs the committer. On a full volume it flushes each chunk, which frees more than it takes.
func (q *Queue) migrateChunk(step migrationStep) (n int, err error) {
	var tight bool
	failure := q.update(func(d *draft) {
		limit := migrationChunk
		tight = d.ensureRoom(migrationRoom) != nil
		if tight {
			limit = tightChunk
		}
		n, err = step.run(d, limit)
		if err != nil {
			d.changed = false
		}
	})
	if err := cmp.Or(failure, err); err != nil || !tight {
		return n, err
	}
	return n, q.flushAll()
}

func (q *Queue) finishMigration(m *migration) error {
	if err := q.flushAll(); err != nil {
		return err
	}
	_, err := q.transact(func(t *table) error {
		if t.attachmentBucket(kindResultID) != nil {
			t.recordError(t.meta.Tx().DeleteBucket([]byte(attachmentBuckets[kindResultID])))
		}
		if !m.lacksTypes {
			t.delete(t.meta, keyMigration)
		}
		return t.failure
	})
	return err
}

// types returns the step that gives the jobs of a bucket their types. No earlier step has changed them.
func (m *migration) types(b bucket) func(*draft, int) (int, error) {
	return func(d *draft, limit int) (n int, err error) {
		t, err := d.tree()
		if err != nil {
			return 0, err
		}
		err = d.scan(b, nil, m.after, func(e ledger.Entry) (bool, error) {
			n++
			m.after = e.StoreSeq
			c, changed := ledger.MigrateType(e, t.headers(e.StoreSeq))
			if changed && m.allocateType(d, c.After.Details.Type) {
				d.apply(&c, nil)
			}
			return n < limit, nil
		})
		return n, err
	}
}

// allocateType reports whether a type has room. If not, it waits for a later load, so that jobs can run now.
func (m *migration) allocateType(d *draft, jobType string) bool {
	if d.nearlyExhausted() {
		m.lacksTypes = true
		return false
	}
	d.spend(2 * int64(len(jobType)))
	return true
}

// headers reads only the parts of a job that hold its headers. It returns nil if they are damaged.
func (t *table) headers(seq int64) map[string]string {
	var fields []byte
	for part := range maxParts {
		key := partKey(seqKey(seq), part)
		chunk, err := unseal(key, t.get(t.jobs, key))
		if err != nil {
			break
		}
		r := newReader(chunk)
		if part == 0 {
			r.Count() // of the parts
		}
		fields = append(fields, r.Rest...)
		if job, _, ok := decodeJobHead(fields); ok {
			return job.Headers
		}
	}
	return nil
}

// eachNumber visits at most limit results or callbacks after those of the previous call.
func (m *migration) eachNumber(d *draft, k kind, limit int, visit func(number int64) error) (n int, _ error) {
	err := d.atomically(func() error {
		for ; n < limit; n++ {
			number, err := d.nextNumber(k, &d.state.outcomes, m.after)
			if number == 0 {
				return err
			}
			m.after = number
			if err := visit(number); err != nil {
				return err
			}
		}
		return nil
	})
	return n, err
}

func (m *migration) callbacks(d *draft, limit int) (int, error) {
	read := attachmentReader(d.attachment)
	return m.eachNumber(d, kindCallback, limit, func(number int64) error {
		c, err := read.callback(number)
		if err != nil {
			return nil //nolint:nilerr // ListCallbacks reports it, and it must not keep jobs from running
		}
		summary, _ := read(metadataKey(ledger.SummaryKey(c.StoreSeq)))
		changed, err := ledger.MigrateCallback(d, &c, summary)
		if changed && m.allocateType(d, c.Type) {
			d.attach(attachment{kindCallback.key(number), ledger.AppendCallback(nil, &c)})
		}
		return err
	})
}

func (m *migration) results(d *draft, limit int) (int, error) {
	return m.eachNumber(d, kindResult, limit, d.migrateResult)
}

// migrateResult moves a loose result into its entry. A large body stays where it is.
func (d *draft) migrateResult(number int64) error {
	read := attachmentReader(d.attachment)
	head, err := read.indexedHead(number)
	if err != nil {
		return err
	}
	d.state.results.floor = number
	d.state.countResults(-1, -queue.ResultOverhead-int64(head.bodyBytes))
	d.attach(attachment{attachmentKey: kindResult.key(number)})
	var c ledger.Change
	var readable bool
	summaryKey := metadataKey(ledger.SummaryKey(head.StoreSeq))
	if head.MessageID != "" {
		summary, _ := read(summaryKey)
		if c, readable, err = ledger.MigrateResult(d, head.StoredResult, head.bodyBytes, summary); err != nil {
			return err
		}
	}
	if readable {
		d.metadata = append(d.metadata, attachment{attachmentKey: summaryKey})
		if err := d.addMigrated(&c, number); err != nil || c.After.Outcome.BodyNumber != 0 {
			return err
		}
	}
	d.attach(attachment{attachmentKey: kindResultBody.key(number)})
	return nil
}

// addMigrated adds an entry whose result has its body under a number.
func (d *draft) addMigrated(c *ledger.Change, number int64) error {
	// Only a new entry can take more than its result and its summary free.
	if c.New() && d.ensureRoom(reserveLast/4-d.reserve()) != nil {
		return fmt.Errorf("%w: the volume has no room for that; enlarge it", queue.ErrFull)
	}
	o := c.After.Outcome
	if o.BodyNumber != 0 {
		o.BodyNumber = number
	} else if err := attachmentReader(d.attachment).addBody(&o.Result, number, o.BodyBytes); err != nil {
		return err
	}
	d.spend(2 * int64(entryBytes(&c.After)))
	d.apply(c, nil)
	return nil
}

// summaries handles those of jobs without a result.
func (m *migration) summaries(d *draft, limit int) (n int, _ error) {
	scan, err := d.scanMetadata(ledger.SummaryKey(m.after), ledger.SummariesBefore)
	if err != nil {
		return 0, err
	}
	for summary := (queue.Metadata{}); n < limit && scan.next(&summary); n++ {
		m.after = max(m.after, ledger.SummarySequence(summary.Key))
		c, found, err := ledger.MigrateSummary(d, summary)
		if err != nil {
			return 0, err
		}
		isSummary := summary.Key == ledger.SummaryKey(m.after)
		if found { // it takes less than the summary frees
			d.apply(&c, nil)
		} else if isSummary && m.lacksTypes { // it may have the only copy of a callback's type
			continue
		}
		d.metadata = append(d.metadata, attachment{attachmentKey: metadataKey(summary.Key)})
		d.changed = true
	}
	return n, nil
}
