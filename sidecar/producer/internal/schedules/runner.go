// Package schedules stores the jobs of a flow's spec.schedules.
//
// Invariants:
//   - A job's id is recorded as pending before the job is stored, and the job is acknowledged only after
//     it is recorded as stored. A queue keeps an unacknowledged id, so a look-up tells what a kill left.
//   - A record names its job until that is acknowledged, so no orphan remains.
//   - Records are written under the epoch in which they were read.
//   - Only an edit moves record.Covered back, so a clock that steps back repeats nothing.
package schedules

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/occurrences"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// The keys of the records lie between keyPrefix and keyEnd.
	keyPrefix = "s/"
	keyEnd    = "s0"
	// maxRecords is far above the schedules that a flow can have.
	maxRecords = 1000
	// checkEvery paces the checks. A timer for the next occurrence would miss a step of the clock.
	checkEvery = 500 * time.Millisecond
)

// Runner runs the schedules of one leader term.
type Runner struct {
	producer occurrences.Producer
	now      func() time.Time
	rules    atomic.Pointer[[]rule]
	report   atomic.Pointer[Report]
	wake     chan struct{}

	mu      sync.Mutex // held during operations of the queue
	epoch   queue.Epoch
	entries map[string]*entry
}

// entry is a schedule that is configured, or still has a record.
type entry struct {
	state
	redrives     int // as of the last look-up
	failure      error
	failingSince time.Time
}

// New returns a runner, which does nothing until it is configured.
func New(producer occurrences.Producer, now func() time.Time) *Runner {
	// UTC also drops the monotonic reading, which would hide a step of the clock.
	return &Runner{producer: producer, now: func() time.Time { return now().UTC() }, wake: make(chan struct{}, 1), entries: map[string]*entry{}}
}

// Configure replaces the schedules. It does not block.
func (r *Runner) Configure(schedules []runtimeconfig.Schedule) {
	rules := make([]rule, len(schedules))
	for i, s := range schedules {
		rules[i] = newRule(s)
	}
	r.rules.Store(&rules)
	select {
	case r.wake <- struct{}{}:
	default: // a check is already due
	}
}

// Run checks the schedules until ctx ends.
func (r *Runner) Run(ctx context.Context) {
	select {
	case <-r.wake:
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		backoff.SleepOrWake(ctx, r.check(ctx), r.wake)
	}
}

// check advances every schedule, and returns the time until the next check.
func (r *Runner) check(ctx context.Context) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	rules := *r.rules.Load()
	loadErr := r.load(ctx, rules)
	for _, name := range slices.Sorted(maps.Keys(r.entries)) {
		e := r.entries[name]
		if e.failure == nil {
			e.failingSince = r.now()
		}
		e.failure = loadErr
		if loadErr == nil {
			e.failure = r.advance(ctx, name, e)
		}
		if e.rule.removed() && e.record == (record{}) {
			delete(r.entries, name)
		}
	}
	r.publish(rules)
	if loadErr == nil && len(r.entries) == 0 {
		return time.Hour
	}
	return checkEvery
}

// load reads the records after each load of the queue. Even if that fails, each rule gets an entry.
func (r *Runner) load(ctx context.Context, rules []rule) error {
	flow, err := r.producer.Observe(ctx, "")
	if err == nil && flow.Epoch != r.epoch {
		err = r.readRecords(ctx, flow.Epoch)
	}
	for _, e := range r.entries {
		e.rule = rule{}
	}
	for _, rule := range rules {
		if r.entries[rule.Name] == nil {
			r.entries[rule.Name] = &entry{}
		}
		r.entries[rule.Name].rule = rule
	}
	return err
}

// lostVersion stands for a damaged record. No rule has it, so the record is replaced as after an edit, or removed.
const lostVersion = "lost"

func (r *Runner) readRecords(ctx context.Context, epoch queue.Epoch) error {
	stored, err := r.producer.ListMetadata(ctx, keyPrefix, keyEnd, maxRecords)
	if _, err := queue.DamagedKeys(err); err != nil {
		return fmt.Errorf("reading the queue's metadata: %w", err)
	}
	r.epoch = epoch
	clear(r.entries)
	for _, m := range stored {
		e := &entry{redrives: -1}
		if json.Unmarshal(m.Value, &e.record) != nil {
			e.record = record{Version: lostVersion}
		}
		if m.Validate() == nil { // a damaged key could not be written
			r.entries[strings.TrimPrefix(m.Key, keyPrefix)] = e
		}
	}
	return nil
}

// advance carries out a schedule's plan until it has to wait.
func (r *Runner) advance(ctx context.Context, name string, e *entry) error {
	const maxSteps = 8 // so that a short period on a slow queue leaves time for the other schedules
	for range maxSteps {
		found, err := r.observe(ctx, name, e)
		if err != nil {
			return err
		}
		switch step, next := e.plan(r.now(), found); step {
		case wait:
			return nil
		case cancel:
			return r.producer.CancelUnlessRunning(ctx, e.flow.Unfinished, "schedule "+name+" was edited or removed")
		case save:
			err = r.save(ctx, name, e, next)
		case store:
			e.waitedAt = r.now()
			err = r.producer.Store(ctx, e.rule.job(e.record.Pending))
		case acknowledge:
			if err = r.producer.Acknowledge(ctx, r.epoch, e.record.Last.ID); err == nil {
				e.acknowledged = e.record.Last.ID
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// observe updates e.flow and returns the job for plan. It asks the queue only if that job may have changed.
func (r *Runner) observe(ctx context.Context, name string, e *entry) (occurrences.Job, error) {
	flow, err := r.producer.Observe(ctx, name)
	if err != nil || flow.Epoch != r.epoch {
		return occurrences.Job{}, cmp.Or(err, errors.New("the queue was loaded again"))
	}
	e.flow = flow
	if e.lastWaits() {
		e.waitedAt = r.now()
	}
	switch last := e.record.Last; {
	case e.record.Pending != "":
		return r.producer.Find(ctx, e.record.Pending)
	case last.ID != "" && last.ID == flow.Unfinished.MessageID:
		return occurrences.Job{Status: queue.StatusStored}, nil
	case last.Status == queue.StatusStored:
		return r.producer.Find(ctx, last.ID)
	case last.Status == queue.StatusDeadLettered && e.redrives != flow.Redrives:
		e.redrives = flow.Redrives
		found, err := r.producer.Find(ctx, last.ID)
		return occurrences.Job{Status: cmp.Or(found.Status, last.Status)}, err
	default:
		return occurrences.Job{Status: last.Status}, nil
	}
}

// save writes a record, or removes it if it is the zero value.
func (r *Runner) save(ctx context.Context, name string, e *entry, next record) error {
	change := queue.Metadata{Key: keyPrefix + name}
	if next != (record{}) {
		change.Value, _ = json.Marshal(next) // fails only after the year 9999
	}
	if err := r.producer.WriteMetadata(ctx, r.epoch, []queue.Metadata{change}, nil); err != nil {
		return fmt.Errorf("writing the queue's metadata: %w", err)
	}
	e.record = next
	return nil
}
