package schedule

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// ID names a job while it is in an Index. 0 is no job.
type ID uint32

// TypeHash stands for a job's type in counts and lists. 0 is the default type.
type TypeHash uint32

// Job is what an Index keeps of a job.
type Job struct {
	Seq int64
	// Place, unless 0, stands for Seq in the order of the job's key.
	Place int64
	// NotBefore and Expires are 0 if the job has no such time.
	NotBefore, Expires        int64
	Key                       protocol.KeyHash
	Size, Attempts, Uncounted int32
	Type                      TypeHash
	IDHash                    uint16
	Priority                  protocol.Priority
	Wait                      waits.Reason // until NotBefore
	// Tried is set for a job that has failed or was delayed by its handler. Postponed qualifies it: the
	// latest try was such a delay.
	Tried, Postponed bool
	// Retrying jobs count in Counts.Retrying.
	Retrying, Reloaded bool
	Guards             Guards
	Role               Role
}

// Behind and a place make the Job.Place of a job that is not in the order of its key yet.
const Behind = 1 << 62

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
	locked     // due, but waits for its name or its value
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
	placed     // see addPlaced
	superseded // see Superseded and OutdatedLetters
	failureJob // see Role
	legacy     // likewise
)

func (f flags) has(flag flags) bool { return f&flag != 0 }

func (j Job) flags() flags {
	f := j.Role.flags()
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
	keys   table[key, keyID, *key]
	turns  [rings]turns
	// granted is the failing key that may start a job, or 0.
	granted keyID
	// removals has the keys that are between BeginRemoval and EndRemoval, or have expired jobs.
	removals map[protocol.KeyHash]removal

	// Trees by sequence. Each job is in one of the first three; see seqTree.
	untimed, timed, limited, deadLetters ID
	// Trees by NotBefore, for the states later, soon and due; see timesTree.
	times [due + 1]ID
	// Trees by Expires.
	expiring, expired ID

	hold  hold
	types side[TypeHash, ID]

	// A flow without Guards leaves all of these empty.
	tasks  []*task
	lanes  side[laneInfo, keyID]
	guards side[guard, ID]
	names  table[nameLock, lockID, *nameLock]
	values table[valueLock, lockID, *valueLock]
	// followed has the sequences of the jobs that have got a newer neighbour of their name.
	followed []int64
	// outdatedLetters has the dead letters that OutdatedLetters has not returned yet.
	outdatedLetters []Supersession
	unsettled       []ID // see reconsider
	settling        bool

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
func (x *Index) Empty() bool { return x.untimed == 0 && x.timed == 0 && x.limited == 0 }

// Len returns the number of jobs.
func (x *Index) Len() int {
	return x.inState[later] + x.inState[soon] + x.inState[due] + x.inState[locked] + x.inState[expired]
}

// Runnable counts the jobs that wait only for their turn.
func (x *Index) Runnable() int { return x.sums.runnable }

// Tried counts the jobs that were added with Job.Tried.
func (x *Index) Tried() int { return x.tried }

// Add enters a job whose sequence is not in the Index.
func (x *Index) Add(j Job, now int64) ID {
	k := x.laneFor(x.beginEdit(x.enterKey(j.Key, j.Guards.Task)), j.Guards.Task)
	id := x.nodes.addPlaced(node{
		seq: j.Seq, notBefore: j.NotBefore, expires: j.Expires, key: k.id,
		size: j.Size, attempts: j.Attempts, uncounted: j.Uncounted, idHash: j.IDHash,
		priority: j.Priority, history: j.history(), flags: j.flags(), wait: j.Wait,
	}, j.Place)
	if j.Type != 0 {
		*x.types.at(id) = j.Type
	}
	x.joinTask(id, j.Guards.Task, j.Guards.Value)
	x.joinName(id, j.Guards.Name)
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

// Remove takes a job out. The job occupies its key and its name from now on.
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
	x.occupy(x.owner(k), 1)
	x.nodes.detach(bySeq, x.seqTree(id), id)
	x.leaveName(id)
	x.leaveTask(id)
	x.bytes -= int64(n.size)
	if n.history != untried {
		x.tried--
	}
	if n.flags.has(retrying) {
		x.retrying--
	}
	x.nodes.removePlaced(id)
	x.guards.remove(id, x.nodes.len())
	x.types.remove(id, x.nodes.len())
	x.endEdit(k)
}

// Job returns what Add was given.
func (x *Index) Job(id ID) Job {
	n := x.nodes.at(id)
	j := Job{
		Seq: n.seq, NotBefore: n.notBefore, Expires: n.expires, Key: x.keys.at(n.key).hash,
		Size: n.size, Attempts: n.attempts, Uncounted: n.uncounted, Type: x.types.get(id), IDHash: n.idHash,
		Priority: n.priority, Tried: n.history != untried, Postponed: n.history == postponed,
		Retrying: n.flags.has(retrying), Reloaded: n.flags.has(reloaded), Wait: n.wait, Guards: x.guardsOf(id),
		Role: n.flags.role(),
	}
	if n.flags.has(placed) {
		j.Place = x.nodes.placeOf(n)
	}
	return j
}

// Find returns the job with a sequence, or 0.
func (x *Index) Find(seq int64) ID {
	return max(x.nodes.find(x.untimed, seq), x.nodes.find(x.timed, seq), x.nodes.find(x.limited, seq))
}

// SetLimits changes the limits. A change of those about keys visits every job.
func (x *Index) SetLimits(limits Limits) {
	if limits.WakeAhead < x.limits.WakeAhead {
		x.Rewind()
	}
	if x.limits.WakeAhead = limits.WakeAhead; x.limits == limits {
		return
	}
	if limits.Strict != x.limits.Strict {
		x.reorder(limits.Strict)
	}
	x.limits = limits
	x.recount()
}

// recount computes the sums again, after a change that concerns every key.
func (x *Index) recount() {
	x.sums = keySums{}
	for _, t := range x.tasks {
		t.sums = keySums{}
	}
	for k := range x.keys.all {
		if x.owner(k) == k {
			x.addSums(k)
		}
	}
	x.settle()
}

func (x *Index) seqTrees() [3]ID { return [...]ID{x.untimed, x.timed, x.limited} }

func (x *Index) seqTree(id ID) *ID {
	switch {
	case x.guards.get(id).task != 0:
		return &x.limited
	case x.nodes.at(id).notBefore == 0:
		return &x.untimed
	}
	return &x.timed
}

// timesTree returns the tree of byNotBefore that has a job in a state, or nil. That of the due jobs serves
// only Oldest.
func (x *Index) timesTree(id ID, s state) *ID {
	if x.nodes.at(id).notBefore == 0 {
		return nil
	}
	if s == later || s == soon || s == due && x.guards.get(id).task == 0 {
		return &x.times[s]
	}
	return nil
}

// setState moves a job between the trees and counts that depend on its state. Its locks decide between
// due and locked.
func (x *Index) setState(k *key, id ID, to state) {
	n := x.nodes.at(id)
	from := n.state
	x.count(k, id, from, -1)
	if tree := x.timesTree(id, from); tree != nil {
		x.nodes.detach(byNotBefore, tree, id)
	}
	x.leaveLocks(id)
	to = x.askLocks(k, id, to)
	if tree := x.timesTree(id, to); tree != nil {
		x.nodes.insert(byNotBefore, tree, id)
	}
	switch was, is := x.inLane(k, from), x.inLane(k, to); {
	case was && !is:
		x.nodes.detach(byRank, &k.lane, id)
	case is && !was:
		x.enterLane(k, id)
	}
	x.count(k, id, to, 1)
	x.countPassing(n, to)
	n.state = to
}

func (s state) waiting() bool { return s >= later && s <= locked }

func (x *Index) count(k *key, id ID, s state, n int32) {
	x.inState[s] += int(n)
	if s == later || s == soon {
		x.scheduled[x.nodes.at(id).wait] += int64(n)
	}
	switch {
	case s == due:
		k.due += n
	case s == soon && x.guards.get(id).standing != unwanted:
		k.soon += n
	case s.waiting():
		k.later += n
	case s == expired:
		x.occupy(x.owner(k), n)
		x.countExpired(x.owner(k), n)
	}
}
