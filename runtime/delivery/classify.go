package delivery

import (
	"cmp"
	"errors"
	"slices"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/delivery/internal/backlog"
	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// classifier gives jobs the task and the value of their Guards. Each job is checked when it is stored and
// again before it starts, so no start escapes a limit. After a load or a change of the limited tasks, a pass
// in the background covers the other jobs, so that they wait in the right lane and the running ones count.
// A task starts no job until its pass has ended.
type classifier struct {
	*env
	jobs    *jobTable
	roster  *roster
	barrier *recoveryBarrier
	limiter *taskLimiter

	stage classifyStage
	after int64  // the sequence up to which the stage has scanned, or scannedAll
	rest  []*job // what a stage that does not scan has left

	op      OpID
	reading []int64 // in the read in flight, or to be read again
	tries   int
	wake    *timer
}

// classifyStage is a part of the pass. They follow each other in this order.
type classifyStage uint8

const (
	classified     classifyStage = iota
	classifyLoaded               // the plain jobs in memory, which no scan finds
	classifyTypes                // reads the types of the other waiting jobs
	classifyValues               // reads the payloads of those that need a value
	awaitClaims                  // no further job may turn out to be running
	classifyBound                // the jobs at workers
)

// classifyPage bounds the jobs of one step.
const classifyPage = 1024

// scannedAll ends a scan at the newest job, because the later ones are classified as they are stored.
const scannedAll = protocol.MaxSequence

// guardsOf returns the task and the value of a job with its headers. Values are given out in store
// order, because the first jobs to ask for one get it, so the pass sets those of its tasks.
func (c *classifier) guardsOf(j *job, body protocol.Job, withValue bool) (schedule.TaskID, protocol.KeyHash) {
	t := c.limiter.byName[cloudevents.TypeOf(body.Headers)]
	switch {
	case t == nil:
		return 0, 0
	case t.Per == "":
		return t.id, 0
	case j.Guards.Task == t.id && j.Guards.Value != 0:
		return t.id, j.Guards.Value
	case t.unclassified && !withValue || body.Payload == nil:
		return t.id, 0
	}
	// The hash has no id in it, because a worker may repeat it to a later producer.
	return t.id, protocol.HashKey(t.Name + "\x00" + t.Per + "\x00" + protocol.PerValue(body.Payload, t.Per))
}

// check classifies a job whose payload is in memory, and reports whether it already was.
func (c *classifier) check(j *job) bool {
	if len(c.limiter.byID) == 0 {
		return true
	}
	before := j.Guards
	passedValues := c.stage > classifyValues || c.stage == classifyValues && c.after == scannedAll
	c.classify(j, j.Body, passedValues)
	return j.Guards == before
}

func (c *classifier) classify(j *job, body protocol.Job, withValue bool) {
	task, value := c.guardsOf(j, body, withValue)
	if j.Guards.Task == task && j.Guards.Value == value {
		return
	}
	c.jobs.backlog.Relinquish(j)
	c.jobs.backlog.Classify(j, task, value)
	c.jobs.note(&j.Meta)
	if j.place == bound {
		c.jobs.backlog.Acquire(j)
	}
}

// beginSession starts the pass that a load needs.
func (c *classifier) beginSession() {
	c.enter(classified)
	for _, t := range c.limiter.byName {
		if t.unclassified {
			c.enter(classifyValues)
		}
	}
}

// restart begins the whole pass again.
func (c *classifier) restart() { c.enter(classifyLoaded) }

func (c *classifier) enter(stage classifyStage) {
	c.stage = stage
	c.after = 0
	c.rest = nil
	c.op = 0
	c.reading = nil
	c.timers.stop(c.wake)
	switch stage {
	case classifyLoaded:
		for _, j := range c.jobs.byID {
			if j.Queued() && !j.Indexed() && j.Loaded() {
				c.rest = append(c.rest, j)
			}
		}
	case classifyBound:
		c.rest = slices.Collect(c.roster.boundJobs)
	default: // the other stages scan or wait
	}
	slices.SortFunc(c.rest, func(a, b *job) int { return cmp.Compare(a.Seq, b.Seq) })
}

// advance does a bounded part of the pass.
func (c *classifier) advance(now Now) {
	for c.stage != classified && c.op == 0 && !c.wake.armed() {
		// The index holds no job for the barrier that it did not have when that began.
		if c.stage != classifyValues && len(c.barrier.awaited) > 0 {
			return
		}
		examined := len(c.reading)
		if examined == 0 {
			examined = c.takePage()
		}
		switch {
		case len(c.reading) > 0:
			c.op = c.nextOp()
			c.emit(ReadJobs{Op: c.op, Seqs: slices.Clone(c.reading), TypesOnly: c.stage == classifyTypes})
		case examined == classifyPage:
			c.timers.set(c.wake, now+catchUpInterval)
		case examined == 0:
			c.endStage()
		}
	}
}

func (c *classifier) endStage() {
	if c.stage != classifyBound {
		c.enter(c.stage + 1)
		return
	}
	c.enter(classified)
	for _, t := range c.limiter.byName {
		t.unclassified = false
	}
}

// takePage classifies the next jobs of the stage, or adds them to reading. It returns how many it examined.
func (c *classifier) takePage() (examined int) {
	bytes := 0
	read := func(m *backlog.Meta) {
		c.reading = append(c.reading, m.Seq)
		bytes += int(m.Size)
	}
	for ; len(c.rest) > 0 && examined < classifyPage && bytes < fetchBytes; examined++ {
		j := c.rest[0]
		c.rest = c.rest[1:]
		if j.Loaded() && c.jobs.live(j) {
			c.classify(j, j.Body, c.stage == classifyBound)
		} else if j.unsettled() {
			read(&j.Meta)
		}
	}
	if c.stage != classifyTypes && c.stage != classifyValues {
		return examined
	}
	page := c.jobs.backlog.After(c.after, classifyPage)
	for _, m := range page {
		if c.stage == classifyValues && bytes >= fetchBytes {
			return examined
		}
		t := c.limiter.task(m.Guards.Task)
		lacksValue := t != nil && t.Per != "" && m.Guards.Value == 0
		if c.stage == classifyTypes || lacksValue {
			read(&m)
		}
		c.after = m.Seq
		examined++
	}
	if len(page) < classifyPage {
		c.after = scannedAll
	}
	return examined
}

// answered takes the result of a read, and reports whether that was the classifier's.
func (c *classifier) answered(now Now, ev JobsRead) bool {
	if c.op == 0 || ev.Op != c.op {
		return false
	}
	c.op = 0
	damaged, isDamaged := errors.AsType[*queue.DamagedError](ev.Err)
	switch {
	case isDamaged && slices.Contains(c.reading, damaged.StoreSeq): // it becomes a dead letter in its turn
		c.reading = slices.DeleteFunc(c.reading, func(seq int64) bool { return seq == damaged.StoreSeq })
	case ev.Err != nil || !ev.answers(len(c.reading)):
		c.tries++
		c.timers.set(c.wake, now+c.queueBackoff(c.tries))
	case c.phase == PhaseRunning:
		for i, body := range ev.Jobs {
			c.jobRead(c.reading[i], body)
		}
		c.reading = c.reading[len(ev.Jobs):]
		c.tries = 0
	}
	return true
}

func (c *classifier) jobRead(seq int64, body protocol.Job) {
	if c.stage == classifyTypes {
		body.Payload = nil
	}
	j := c.jobs.backlog.Peek(seq)
	if named := c.jobs.named(body.MessageID); j == nil && named != nil && named.Seq == seq {
		j = named
	}
	if j != nil {
		c.classify(j, body, true)
	}
}
