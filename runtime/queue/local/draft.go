package local

import (
	"encoding/binary"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// draft collects the uncommitted changes of one group. Only the group's own operations see them.
type draft struct {
	view
	changes
	own      *memtable // the view's first memtable; it receives rows only if the draft is shared by several operations
	shared   bool
	space    *space
	room     int64 // allocated bytes of the tree that the changes may still use
	changed  bool
	fromTree row  // what Entry read last
	flushed  bool // a flush would free no more space
}

var _ ledger.Direct = (*draft)(nil)

// Entry implements ledger.Direct. An error of the tree is left to ByID.
func (d *draft) Entry(ref queue.JobRef) *ledger.Entry {
	r := d.row(ref.StoreSeq)
	if r == nil {
		r = &d.fromTree
		r.Entry, _, _ = d.BySequence(ref.StoreSeq)
	}
	if r.deleted || r.JobRef != ref {
		return nil
	}
	return &r.Entry
}

// put adds a row. An operation must finish its reads before its first put.
func (d *draft) put(r *row) {
	d.changed = true
	d.rows = append(d.rows, *r)
	if d.shared {
		d.own.put(r)
	}
}

// applyPlan adds all of a plan but its cursor. jobs are the encoded bytes of its new entries. An error changes nothing.
func (d *draft) applyPlan(plan *ledger.Plan, jobs [][]byte) error {
	if err := d.applyAttachments(plan); err != nil {
		return err
	}
	for i := range plan.Changes {
		change := &plan.Changes[i]
		var job []byte
		if change.Job >= 0 {
			job = jobs[change.Job]
		}
		d.apply(change, job)
	}
	return nil
}

// apply adds one planned change; job is the encoded bytes of a new entry.
func (d *draft) apply(c *ledger.Change, job []byte) {
	stored, dead := c.Growth()
	d.state.stored += stored
	d.state.dead += dead
	d.state.countResults(c.ResultGrowth())
	if c.Forgets() {
		d.put(&row{JobRef: c.Before.JobRef, Status: c.Before.Status, deleted: true})
		return
	}
	r := row{Entry: c.After, fresh: c.New()}
	if r.Reason != c.Before.Reason {
		r.Reason = d.fitText(r.Reason)
	}
	if c.New() && !r.Settled() {
		r.job = job
	}
	d.put(&r)
}

// appendAudit numbers an audit line and adds it.
func (d *draft) appendAudit(line queue.AuditLine) error {
	last, err := d.lastAudit()
	if err != nil {
		return err
	}
	line.Number, line.Text = last+1, d.fitText(line.Text)
	d.audit = append(d.audit, line)
	d.own.audit, d.changed = d.audit, true
	return nil
}

func (d *draft) lastAudit() (uint64, error) {
	for _, l := range d.memtables {
		if n := len(l.audit); n > 0 {
			return l.audit[n-1].Number, nil
		}
	}
	t, err := d.tree()
	if err != nil {
		return 0, err
	}
	if last, _ := t.audit.Cursor().Last(); last != nil {
		return binary.BigEndian.Uint64(last), nil
	}
	return 0, nil
}

// issueEpoch advances the epoch. It changes nothing if it returns an error.
func (d *draft) issueEpoch(owner string, random io.Reader) (queue.State, error) {
	workers, err := d.readWorkers()
	if err != nil {
		return queue.State{}, err
	}
	secret, err := d.readSecret(random)
	if err != nil {
		return queue.State{}, err
	}
	d.state.epoch++
	d.state.owner, d.changed = owner, true
	return queue.State{Cursor: d.state.cursor, DeadLetters: d.state.dead, Secret: secret, Workers: workers}, nil
}

// readSecret returns the queue's secret, and creates one if there is none.
func (d *draft) readSecret(random io.Reader) (queue.Secret, error) {
	for _, l := range d.memtables {
		if l.secret != nil {
			return *l.secret, nil
		}
	}
	t, err := d.tree()
	if err != nil {
		return queue.Secret{}, err
	}
	secret, ok, err := t.secret()
	if err != nil || ok {
		return secret, err
	}
	if secret, err = queue.NewSecret(random); err != nil {
		return queue.Secret{}, err
	}
	d.changes.secret, d.own.secret, d.changed = &secret, &secret, true
	return secret, nil
}

func (d *draft) readWorkers() ([]protocol.Incarnation, error) {
	for _, l := range d.memtables {
		if l.workers != nil {
			return slices.Clone(l.workers), nil
		}
	}
	t, err := d.tree()
	if err != nil {
		return nil, err
	}
	return t.readWorkers()
}

func (d *draft) putWorkers(workers []protocol.Incarnation) {
	d.workers, d.own.workers, d.changed = workers, workers, true
}

// expireTombstones ends up to limit deduplication windows that are over, oldest first, and returns how many.
func (d *draft) expireTombstones(now time.Time, window time.Duration, limit int) (int, error) {
	due, err := d.oldest(byWindow, keyAt(time.Time{}, 0), now.Add(-window).UnixNano(), limit)
	if err != nil {
		return 0, err
	}
	changes := make([]ledger.Change, len(due))
	for i, r := range due {
		changes[i] = ledger.Expire(r.Entry)
	}
	return len(changes), d.applyPlan(&ledger.Plan{Changes: changes}, nil)
}

// allocateStores allocates space for the new jobs among changes, if any. An error changes nothing. Only failure jobs
// borrow from the reserve, because a volume that is full of their dead letters could otherwise never be emptied.
func (d *draft) allocateStores(changes []ledger.Change, jobs [][]byte) error {
	cost, count := int64(0), 0
	borrowed := int64(reserveText)
	for i := range changes {
		if change := &changes[i]; change.Job >= 0 {
			cost += jobCost(&change.After, len(jobs[change.Job]))
			count++
			if !protocol.IsFailureJob(change.After.MessageID) {
				borrowed = 0
			}
		}
	}
	if count == 0 {
		return nil
	}
	return d.allocateJobs(cost, count, borrowed)
}

// allocateJobs allocates cost bytes for count new jobs, and grows the reserve by their share. They may
// leave the reserve short by borrowed.
func (d *draft) allocateJobs(cost int64, count int, borrowed int64) error {
	after := d.state
	after.stored += int64(count)
	if err := d.ensureRoom(cost + reserve(after) - d.reserve() - borrowed); err != nil {
		return err
	}
	d.spend(cost)
	return nil
}

// ensureRoom grows the file until the given bytes are free in addition to the reserve.
func (d *draft) ensureRoom(bytes int64) error {
	if missing := bytes + d.reserve() - d.room; missing > 0 {
		taken, err := d.space.grow(missing)
		if err != nil {
			return allocationError(err)
		}
		d.room += taken
	}
	return nil
}

// allocate allocates cost bytes without using the reserve.
func (d *draft) allocate(cost int64) error {
	err := d.ensureRoom(cost)
	if err == nil {
		d.spend(cost)
	}
	return err
}

// allocateFromReserve allocates space for a result or callback. It may use all but reserveLast
// bytes of the reserve.
func (d *draft) allocateFromReserve(cost int64) error {
	if err := d.ensureRoom(cost); err != nil && d.room-cost < reserveLast {
		return err
	}
	d.spend(cost)
	return nil
}

// fitText allocates space for a reason or audit comment. As the reserve runs out, it truncates the
// text and finally drops it.
func (d *draft) fitText(text string) string {
	switch cost := 2 * int64(len(text)); {
	case text == "":
	case d.ensureRoom(cost-reserveText) == nil:
		d.spend(cost)
	case d.nearlyExhausted():
		return ""
	default:
		text = strings.ToValidUTF8(text[:min(len(text), shortText)], "")
		d.spend(int64(len(text)))
	}
	return text
}

// nearlyExhausted reports that the rest of the reserve is needed for ending jobs.
func (d *draft) nearlyExhausted() bool {
	return d.room < reserveLast/2+(d.state.stored+d.state.dead)*reservePerJob/4
}

func (d *draft) spend(bytes int64) {
	d.room -= bytes
	d.cost += bytes
}

// reserve returns how many bytes new jobs must leave free.
func (d *draft) reserve() int64 { return reserve(d.state) }
