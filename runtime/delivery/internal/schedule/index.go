package schedule

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// ID names a job while it is in an Index. 0 is no job.
type ID uint32

// Job is what an Index keeps of a job.
type Job struct {
	Seq int64
	// Place, unless 0, stands for Seq in the order of the job's key.
	Place int64
	// NotBefore and Expires are 0 if the job has no such time.
	NotBefore, Expires        int64
	Key                       protocol.KeyHash
	Size, Attempts, Uncounted int32
	IDHash                    uint16
	Priority                  protocol.Priority
	Wait                      waits.Reason // until NotBefore
	// Tried is set for a job that has failed or was delayed by its handler. Postponed qualifies it: the
	// latest try was such a delay.
	Tried, Postponed bool
	// Retrying jobs count in Counts.Retrying.
	Retrying, Reloaded bool
}

// history sorts the jobs of a class by how their latest try ended.
type history uint8

const (
	untried history = iota
	failed
	postponed
	histories
)

func (j Job) history() history {
	switch {
	case !j.Tried:
		return untried
	case j.Postponed:
		return postponed
	}
	return failed
}

// Limits are the settings that decide which jobs may start.
type Limits struct {
	// PerKey is the most jobs that may occupy a key (0 = no limit).
	PerKey int
	// MaxJobs is how many unfinished jobs make a key count in Counts.FullKeys (0 = no limit).
	MaxJobs int
	// Strict starts the jobs of a key one at a time, in store order. A dead letter then blocks the
	// later ones, unless SkipDeadLetters is set.
	Strict, SkipDeadLetters bool
	// WakeAhead is how long before its time a job counts in Counts.Wanted.
	WakeAhead time.Duration
}

// state says where a node is.
type state uint8

const (
	unused state = iota
	later        // due after WakeAhead
	soon         // due within WakeAhead
	due
	expired    // waits for Remove, and occupies its key
	deadLetter // not a job of the Index, but may block its key
	states
)

type node struct {
	seq, notBefore, expires   int64
	links                     [orders][2]ID
	key                       keyID
	size, attempts, uncounted int32
	idHash                    uint16
	priority                  protocol.Priority
	flags                     flags
	wait                      waits.Reason
	history                   history
	state                     state
	rank                      uint8 // see enterLane
}

// flags are the booleans of a node. They share a byte, because an Index can hold millions of nodes.
type flags uint8

const (
	reloaded flags = 1 << iota
	retrying
	placed // see addPlaced
)

func (f flags) has(flag flags) bool { return f&flag != 0 }

func (j Job) flags() (f flags) {
	if j.Reloaded {
		f |= reloaded
	}
	if j.Retrying {
		f |= retrying
	}
	return f
}

// Index holds jobs. It is not safe for concurrent use.
type Index struct {
	limits Limits
	nodes  forest
	keys   keyTable
	turns  [rings]turns
	// granted is the failing key that may start a job, or 0.
	granted keyID
	// removals has the keys that are between BeginRemoval and EndRemoval, or have expired jobs.
	removals map[protocol.KeyHash]removal

	// Trees by sequence. Each job is in untimed or timed, depending on its NotBefore.
	untimed, timed, deadLetters ID
	// Trees by NotBefore, for the states later, soon and due.
	times [due + 1]ID
	// Trees by Expires.
	expiring, expired ID

	hold hold

	inState   [states]int
	scheduled waits.Counts // the jobs in the states later and soon
	bytes     int64
	tried     int // jobs with Job.Tried; without any, no lane is searched for retries
	retrying  int
	occupied  int
	sums      keySums // of all keys
}

// New returns an empty Index.
func New(limits Limits) *Index {
	x := &Index{limits: limits}
	x.StartRound()
	return x
}

// Counts are the totals of an Index.
type Counts struct {
	// Wanted is how many jobs the keys would let start now or within WakeAhead. Successors is how many
	// more they will let start when the jobs that occupy them have ended.
	Wanted, Successors int
	// BlockedKeys counts the keys whose jobs wait behind a dead letter.
	BlockedKeys int
	// FullKeys counts the keys that have Limits.MaxJobs jobs.
	FullKeys int
	// Occupied counts the calls of Remove and Occupy that Vacate has not undone, for jobs with a key.
	Occupied int
	// Retrying counts the jobs with Job.Retrying, whatever they wait for.
	Retrying int
	// Bytes is the payload size of all jobs.
	Bytes int64
}

// Counts returns the totals in O(1).
func (x *Index) Counts() Counts {
	return Counts{
		Wanted: x.sums.wanted, Successors: x.sums.successors, BlockedKeys: x.sums.blocked, FullKeys: x.sums.full,
		Occupied: x.occupied, Retrying: x.retrying, Bytes: x.bytes,
	}
}

// Empty reports whether the Index holds no job.
func (x *Index) Empty() bool { return x.untimed == 0 && x.timed == 0 }

// Len returns the number of jobs.
func (x *Index) Len() int {
	return x.inState[later] + x.inState[soon] + x.inState[due] + x.inState[expired]
}

// Runnable counts the jobs that wait only for their turn.
func (x *Index) Runnable() int { return x.sums.runnable }

// Tried counts the jobs that were added with Job.Tried.
func (x *Index) Tried() int { return x.tried }

// Add enters a job whose sequence is not in the Index.
func (x *Index) Add(j Job, now int64) ID {
	k := x.beginEdit(x.keys.enter(j.Key))
	id := x.nodes.addPlaced(node{
		seq: j.Seq, notBefore: j.NotBefore, expires: j.Expires, key: k.id,
		size: j.Size, attempts: j.Attempts, uncounted: j.Uncounted, idHash: j.IDHash,
		priority: j.Priority, history: j.history(), flags: j.flags(), wait: j.Wait,
	}, j.Place)
	x.bytes += int64(j.Size)
	if j.Tried {
		x.tried++
	}
	if j.Retrying {
		x.retrying++
	}
	x.nodes.insert(bySeq, x.seqTree(id), id)
	if j.Expires != 0 {
		x.nodes.insert(byExpires, x.expiringTree(x.nodes.at(id)), id)
	}
	x.setState(k, id, x.stateAt(j.NotBefore, now))
	x.endEdit(k)
	return id
}

// Remove takes a job out. The job occupies its key from now on.
func (x *Index) Remove(id ID) {
	n := x.nodes.at(id)
	k := x.beginEdit(n.key)
	switch {
	case n.state == expired:
		x.nodes.detach(byExpires, &x.expired, id)
	case n.expires != 0:
		x.nodes.detach(byExpires, x.expiringTree(n), id)
	}
	x.setState(k, id, unused)
	x.occupy(k, 1)
	x.nodes.detach(bySeq, x.seqTree(id), id)
	x.bytes -= int64(n.size)
	if n.history != untried {
		x.tried--
	}
	if n.flags.has(retrying) {
		x.retrying--
	}
	x.nodes.removePlaced(id)
	x.endEdit(k)
}

// Job returns what Add was given.
func (x *Index) Job(id ID) Job {
	n := x.nodes.at(id)
	j := Job{
		Seq: n.seq, NotBefore: n.notBefore, Expires: n.expires, Key: x.keys.at(n.key).hash,
		Size: n.size, Attempts: n.attempts, Uncounted: n.uncounted, IDHash: n.idHash,
		Priority: n.priority, Tried: n.history != untried, Postponed: n.history == postponed,
		Retrying: n.flags.has(retrying), Reloaded: n.flags.has(reloaded), Wait: n.wait,
	}
	if n.flags.has(placed) {
		j.Place = x.nodes.placeOf(n)
	}
	return j
}

// Find returns the job with a sequence, or 0.
func (x *Index) Find(seq int64) ID {
	return max(x.nodes.find(x.untimed, seq), x.nodes.find(x.timed, seq))
}

// SetLimits changes the limits. A change of those about keys visits every job.
func (x *Index) SetLimits(limits Limits) {
	if limits.WakeAhead < x.limits.WakeAhead {
		x.Rewind()
	}
	if x.limits.WakeAhead = limits.WakeAhead; x.limits == limits {
		return
	}
	reorder := limits.Strict != x.limits.Strict
	x.limits = limits
	if reorder {
		x.rebuildLanes()
	}
	x.recount()
}

// recount computes the sums again, after a change that concerns every key.
func (x *Index) recount() {
	x.sums = keySums{}
	for k := range x.keys.all {
		x.endEdit(k)
	}
}

func (x *Index) rebuildLanes() {
	for k := range x.keys.all {
		k.lane = 0
	}
	for id := ID(1); id <= x.nodes.last; id++ {
		if n := x.nodes.at(id); n.state != unused {
			if k := x.keys.at(n.key); x.inLane(k, n.state) {
				x.enterLane(k, id)
			}
		}
	}
}

func (x *Index) seqTree(id ID) *ID {
	if x.nodes.at(id).notBefore == 0 {
		return &x.untimed
	}
	return &x.timed
}

// setState moves a job between the trees and counts that depend on its state.
func (x *Index) setState(k *key, id ID, to state) {
	n := x.nodes.at(id)
	from := n.state
	if from.waiting() && n.notBefore != 0 {
		x.nodes.detach(byNotBefore, &x.times[from], id)
	}
	if to.waiting() && n.notBefore != 0 {
		x.nodes.insert(byNotBefore, &x.times[to], id)
	}
	switch was, is := x.inLane(k, from), x.inLane(k, to); {
	case was && !is:
		x.nodes.detach(byRank, &k.lane, id)
	case is && !was:
		x.enterLane(k, id)
	}
	x.count(k, from, n.wait, -1)
	x.count(k, to, n.wait, 1)
	x.countPassing(n, to)
	n.state = to
}

func (s state) waiting() bool { return s >= later && s <= due }

func (x *Index) count(k *key, s state, why waits.Reason, n int32) {
	x.inState[s] += int(n)
	switch s {
	case later:
		k.later += n
		x.scheduled[why] += int64(n)
	case soon:
		k.soon += n
		x.scheduled[why] += int64(n)
	case due:
		k.due += n
	case expired:
		x.occupy(k, n)
		x.countExpired(k, n)
	default: // the other states have no count of their own here
	}
}
