// Package waits has the reasons why a job waits, and what each means for lists, reports and autoscalers.
package waits

// Reason is why a job waits. A job has one at a time, and no queue stores it.
type Reason uint8

// Reports have their counts in this order, so a new reason goes last.
const (
	Slot Reason = iota
	Prefetched
	StartTime
	Backoff
	Delay
	Spared
	Withheld
	Oversize
	Unplaced
	Suspect
	Claim
	KeyBusy
	KeyDead
	KeyFailing
	Expiry
	Recovery
	Ownership
	Concurrency
	Rate
	Batch
	TaskConcurrency
	TaskRate
	TaskSuspended
	TaskValue
	Unique
	Reasons // their number
)

// The phases of waiting jobs.
const (
	Scheduled = "scheduled"
	Blocked   = "blocked"
	Runnable  = "runnable"
)

// Demand says when a job asks autoscalers for a slot.
type Demand uint8

const (
	NoSlot      Demand = iota // another worker would not start it
	SlotNow                   // for as long as it waits
	SlotWhenDue               // from WakeAhead before its delay ends
	SlotInTurn                // once its key and the limits of its task and flow admit it
	OneSlot                   // all such jobs together ask for one
)

// Clock says which time is shown for a job.
type Clock uint8

const (
	NoTime      Clock = iota
	DueTime           // when it can start
	LongestWait       // it counts in the flow's longest wait
)

// Meaning is one row of the table.
type Meaning struct {
	Phase  string
	Demand Demand
	Clock  Clock
	Text   string // completes "the job waits for"
}

var table = [Reasons]Meaning{
	Slot:        {Runnable, SlotNow, LongestWait, "a free slot"},
	Prefetched:  {Runnable, NoSlot, LongestWait, "a free slot of its worker"},
	StartTime:   {Scheduled, SlotWhenDue, DueTime, "its start time"},
	Backoff:     {Scheduled, SlotWhenDue, DueTime, "the end of its back-off after a failure"},
	Delay:       {Scheduled, SlotWhenDue, DueTime, "the end of a delay that its handler asked for"},
	Spared:      {Scheduled, SlotWhenDue, DueTime, "the end of its back-off in an outage"},
	Withheld:    {Scheduled, OneSlot, NoTime, "the end of an outage, to save its only attempt"},
	Oversize:    {Scheduled, SlotNow, NoTime, "a worker that can receive its payload"},
	Unplaced:    {Scheduled, SlotWhenDue, NoTime, "a worker that may run its next attempt"},
	Suspect:     {Scheduled, SlotWhenDue, NoTime, "a worker that can be spared, because the job may crash it"},
	Claim:       {Scheduled, NoSlot, NoTime, "workers to return after a restart, so that its cancellation can end"},
	KeyBusy:     {Blocked, SlotInTurn, LongestWait, "other jobs of its key"},
	KeyDead:     {Blocked, NoSlot, LongestWait, "a dead letter of its key"},
	KeyFailing:  {Blocked, SlotInTurn, LongestWait, "the recent failures of its key"},
	Expiry:      {Blocked, NoSlot, LongestWait, "its expiry, which is being stored"},
	Recovery:    {Blocked, SlotInTurn, LongestWait, "workers that may still run jobs from before a restart"},
	Ownership:   {Blocked, SlotInTurn, LongestWait, "the producer's unconfirmed ownership of the queue"},
	Concurrency: {Blocked, SlotInTurn, LongestWait, "the flow's concurrency limit"},
	Rate:        {Blocked, SlotInTurn, LongestWait, "the flow's rate limit"},
	Batch:       {Scheduled, NoSlot, NoTime, "the jobs of its batch"},

	TaskConcurrency: {Blocked, SlotInTurn, NoTime, "its task's concurrency limit"},
	TaskRate:        {Blocked, SlotInTurn, NoTime, "its task's rate limit"},
	TaskSuspended:   {Blocked, NoSlot, NoTime, "its suspended task to be resumed"},
	TaskValue:       {Blocked, SlotInTurn, NoTime, "its task's concurrency limit for the value of its argument"},
	Unique:          {Blocked, SlotInTurn, NoTime, "its failure job, or the earlier job of its unique name"},
}

// Meaning returns the reason's row of the table.
func (r Reason) Meaning() Meaning { return table[r] }

// Counts counts jobs by their Reason.
type Counts [Reasons]int64

// Sum counts the jobs whose reason matches.
func (c Counts) Sum(matches func(Meaning) bool) (jobs int64) {
	for r, n := range c {
		if matches(table[r]) {
			jobs += n
		}
	}
	return jobs
}

// InPhase counts the jobs of a phase.
func (c Counts) InPhase(phase string) int64 {
	return c.Sum(func(m Meaning) bool { return m.Phase == phase })
}
