package local

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// draft is a view to which a group's operations add their changes. Nobody else sees them before they are synced.
type draft struct {
	view
	changes
	own      *layer // holds the changes as well, as the first of the layers, if others in the group are to see them
	shared   bool
	format   uint64
	space    *space
	room     int64 // bytes that the changes may still take of the space that the tree has
	changed  bool
	fromTree row  // what Entry read last
	drained  bool // writing the layers to the tree would free no more space
}

var _ ledger.Direct = (*draft)(nil)

// Entry implements ledger.Direct. An error of the tree is left to ByID.
func (d *draft) Entry(ref queue.JobRef) *ledger.Entry {
	r := d.row(ref.StoreSeq)
	if r == nil {
		r = &d.fromTree
		r.Entry, _, _ = d.BySequence(ref.StoreSeq)
	}
	if r.gone || r.JobRef != ref {
		return nil
	}
	return &r.Entry
}

// put adds a row. An operation looks at nothing any more when it puts its first.
func (d *draft) put(r *row) {
	d.changed = true
	d.rows = append(d.rows, *r)
	if d.shared {
		d.own.put(r)
	}
}

// apply adds one planned change; job is the encoded bytes of a new entry.
func (d *draft) apply(c *ledger.Change, job []byte) {
	r := row{Entry: c.After, fresh: c.New()}
	if r.Reason != c.Before.Reason {
		r.Reason = d.afford(r.Reason)
	}
	if !c.New() && r.Details != c.Before.Details && !d.affordBackOff(c) {
		r.Details = c.Before.Details
	}
	if c.New() && !r.Settled() {
		r.job = job
	}
	stored, dead := c.Growth()
	d.state.stored += stored
	d.state.dead += dead
	d.put(&r)
}

// note adds an audit line.
func (d *draft) note(line queue.AuditLine) error {
	last, err := d.lastAudit()
	if err != nil {
		return err
	}
	line.Number, line.Text = last+1, d.afford(line.Text)
	d.audit = append(d.audit, line)
	d.own.audit, d.changed = d.audit, true
	return nil
}

func (d *draft) lastAudit() (uint64, error) {
	for _, l := range d.layers {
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

// issue makes the next epoch. It changes nothing if it returns an error.
func (d *draft) issue(owner string, random io.Reader) (queue.State, error) {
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

// readSecret reads the secret of the data; data that have none get one.
func (d *draft) readSecret(random io.Reader) (queue.Secret, error) {
	for _, l := range d.layers {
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
	for _, l := range d.layers {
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

// forget removes the oldest tombstones whose window is over and returns how many.
func (d *draft) forget(now time.Time, window time.Duration, limit int) (int, error) {
	due, last, err := d.expiredInTree(now, window, limit)
	if err != nil {
		return 0, err
	}
	for _, l := range d.layers {
		if l.oldest.IsZero() || now.Before(l.oldest.Add(window)) {
			continue
		}
		for r := range l.rows.all {
			if !r.gone && r.Expired(now, window) && d.row(r.StoreSeq) == r {
				due = append(due, r.Entry)
			}
		}
	}
	slices.SortFunc(due, func(a, b ledger.Entry) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.StoreSeq, b.StoreSeq))
	})
	if len(due) > max(limit, 0) {
		due = due[:max(limit, 0)]
		last = nil
	}
	for _, e := range due {
		d.put(&row{Entry: e, gone: true})
	}
	if len(due) > 0 {
		d.swept = last
	}
	return len(due), nil
}

// expiredInTree finds the oldest in the tree that the layers do not know, and the key up to which there is no more.
func (d *draft) expiredInTree(now time.Time, window time.Duration, limit int) (due []ledger.Entry, last []byte, err error) {
	t, err := d.tree()
	if err != nil {
		return nil, nil, err
	}
	cursor := t.aging.Cursor()
	for key, _ := cursor.Seek(d.sweptKey()); key != nil && len(due) < limit; key, _ = cursor.Next() {
		e, ok, err := t.entry(key[8:])
		if err != nil {
			return nil, nil, err
		}
		if !ok || !e.Aging() || !bytes.Equal(agingKey(e), key) {
			return nil, nil, fmt.Errorf("%w: the window under %x belongs to no tombstone", queue.ErrConflict, key)
		}
		if !e.Expired(now, window) {
			break
		}
		last = bytes.Clone(key)
		if d.row(e.StoreSeq) == nil { // else it is forgotten already
			due = append(due, e)
		}
	}
	return due, last, nil
}

// sweptKey is where to look for windows first.
func (d *draft) sweptKey() (key []byte) {
	for _, l := range d.layers {
		if bytes.Compare(l.swept, key) > 0 {
			key = l.swept
		}
	}
	return key
}

// take sets apart what the new jobs of a plan need, so that the reserve stays; an error means that they must wait, and changes
// nothing. Without new jobs it asks for nothing.
func (d *draft) take(changes []ledger.Change, jobs [][]byte) error {
	cost, count := int64(0), 0
	for i := range changes {
		if change := &changes[i]; change.Job >= 0 {
			cost += jobCost(&change.After, len(jobs[change.Job]))
			count++
		}
	}
	if count == 0 {
		return nil
	}
	return d.makeRoom(cost, count)
}

// makeRoom sets apart the cost of new jobs and their share of the reserve.
func (d *draft) makeRoom(cost int64, count int) error {
	after := d.state
	after.stored += int64(count)
	if err := d.ensureRoom(cost + reserve(after) - d.reserve()); err != nil {
		return err
	}
	d.spend(cost)
	return nil
}

// ensureRoom takes space from the volume until so many bytes are free beside the reserve.
func (d *draft) ensureRoom(bytes int64) error {
	if missing := bytes + d.reserve() - d.room; missing > 0 {
		taken, err := d.space.grow(missing)
		if err != nil {
			return noRoom(err)
		}
		d.room += taken
	}
	return nil
}

// makeRoomFor sets bytes apart, and leaves the reserve alone.
func (d *draft) makeRoomFor(cost int64) error {
	err := d.ensureRoom(cost)
	if err == nil {
		d.spend(cost)
	}
	return err
}

// useReserve is makeRoomFor for the record of an outcome, which may take all but the last of the reserve.
func (d *draft) useReserve(cost int64) error {
	if err := d.ensureRoom(cost); err != nil && d.room-cost < reserveLast {
		return err
	}
	d.spend(cost)
	return nil
}

// afford cuts a text for people short where only the last of the reserve is left for what must pass.
func (d *draft) afford(text string) string {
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

// affordBackOff sets apart the space of a job's first back-off, and returns false if there is none.
// Below FormatJobFeatures a back-off repeats the submitter, and a job can run without it.
func (d *draft) affordBackOff(c *ledger.Change) bool {
	before, after := c.Before.Details.Value(), c.After.Details.Value()
	if d.extended || d.format >= FormatJobFeatures || !before.Schedule.NotBefore.IsZero() || after.Schedule.NotBefore.IsZero() {
		return true
	}
	cost := 2 * int64(16+len(after.Submitter))
	if d.ensureRoom(cost-reserveText) != nil && d.nearlyExhausted() {
		return false
	}
	d.spend(cost)
	return true
}

// nearlyExhausted reports that the rest of the reserve is needed for ending jobs.
func (d *draft) nearlyExhausted() bool {
	return d.room < reserveLast/2+(d.state.stored+d.state.dead)*reservePerJob/4
}

func (d *draft) spend(bytes int64) {
	d.room -= bytes
	d.cost += bytes
}

// reserve is how many bytes must stay behind a store.
func (d *draft) reserve() int64 { return reserve(d.state) }
