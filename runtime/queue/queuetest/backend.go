package queuetest

import (
	"sync"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

// Backend is one implementation under test.
type Backend struct {
	// New creates empty storage for one test, and releases it when t ends.
	New func(t testing.TB, options Options) Place
	// Volatile means that Close loses all data. The suite then loads the queue again instead of
	// reopening it.
	Volatile bool
}

// Options configure the queue of one test.
type Options struct {
	DeduplicationWindow time.Duration
	Clock               func() time.Time
}

// Place is storage that outlives the queues opened in it.
type Place struct {
	// Open opens the queue of a flow, new or as it was closed. Different flows are independent. Required.
	Open func(flow string) (queue.WorkQueue, error)
	// Damage corrupts the closed queue of a flow, which holds the unsettled jobs d-1…d-3 with
	// sequences 1…3. It returns false if the storage cannot have that kind of damage. Optional.
	Damage func(flow string, damage Damage) bool
	// Hang makes every later commit of the queue hang until release is called. Optional.
	Hang func(q queue.WorkQueue) (release func())
}

// Damage is one way in which stored state may contradict itself (B-054).
type Damage string

// The inconsistencies of B-054. Place.Damage returns false for those that a schema rules out.
const (
	DuplicateID         Damage = "two rows with one id"
	SequenceZero        Damage = "a row with sequence 0"
	SequenceAboveCursor Damage = "a row above the cursor"
	EmptyPayload        Damage = "a row without payload"
	FlippedBit          Damage = "a row with one bit flipped"
	MissingRow          Damage = "an id whose row is gone"
)

// Ways in which only the bytes of job d-2 are damaged. Its payload has 100 KiB.
const (
	FlippedPayloadBit  Damage = "a payload with one bit flipped"
	MissingPayloadPart Damage = "a payload that lacks a part"
)

var damages = []Damage{DuplicateID, SequenceZero, SequenceAboveCursor, EmptyPayload, FlippedBit, MissingRow}

// Clock is a fake wall clock that only Advance moves.
type Clock struct {
	mu  sync.Mutex
	now time.Time
}

// NewClock starts at a fixed moment.
func NewClock() *Clock { return &Clock{now: time.Date(2026, 1, 2, 3, 4, 5, 678, time.UTC)} }

// Now is the current reading.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

// Advance moves the clock.
func (c *Clock) Advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

// Run runs the suite for plain jobs, and for a queue.FeatureQueue also that of the job features.
func Run(t *testing.T, b Backend) {
	type group struct {
		name  string
		tests []scenario
	}
	groups := []group{
		{"Ownership", ownership},
		{"Store", stores},
		{"Settle", settlements},
		{"Attempts", attempts},
		{"DeadLetters", deadLetters},
		{"Window", windows},
		{"Load", loads},
		{"Isolation", isolations},
		{"Identity", identities},
	}
	featureGroups := []group{
		{"Orphans", orphans},
		{"Schedules", schedules},
		{"Cancels", cancels},
		{"Checkpoints", checkpoints},
		{"Inspection", inspections},
		{"Results", results},
		{"FinishedJobs", finishedJobs},
		{"Inputs", inputs},
		{"Callbacks", callbacks},
		{"Metadata", metadata},
		{"Combinations", combinations},
		{"Replacements", replacements()},
		{"Erasures", erasures},
		{"UniqueNames", uniqueNames},
	}
	if !b.Volatile { // these groups are about stored bytes
		groups = append(groups, group{"Payloads", payloads}, group{"Snapshots", snapshots})
		featureGroups = append(featureGroups, group{"FeatureSnapshots", featureSnapshots}, group{"MetadataSnapshots", metadataSnapshots})
	}
	probe := newFixture(t, t, b)
	if probe.hasFeatures() {
		groups = append(groups, featureGroups...)
	} else {
		t.Logf("%T is no queue.FeatureQueue, so only plain jobs are tested", probe.q)
	}
	probe.fails("closing", probe.q.Close(), nil)
	for _, group := range groups {
		t.Run(group.name, func(t *testing.T) {
			for _, s := range group.tests {
				t.Run(s.name, func(t *testing.T) { s.run(newFixture(t, t, b)) })
			}
		})
	}
	t.Run("Model", func(t *testing.T) { testModel(t, b) })
}

type scenario struct {
	name string
	run  func(*fixture)
}
