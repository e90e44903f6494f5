package schedule

import "github.com/workpulling/workpulling/runtime/protocol"

// Trouble is a state of a key that needs a person's attention.
type Trouble uint8

const (
	// Failing keys start only trial jobs.
	Failing Trouble = iota
	// Full keys have Limits.MaxJobs jobs.
	Full
	// Blocked keys wait for a dead letter.
	Blocked
)

func (s keySums) count(t Trouble) int {
	return [...]int{Failing: s.failing, Full: s.full, Blocked: s.blocked}[t]
}

// FindKey returns a key that has a trouble, or 0 if there is none. Unless that can be the preferred
// key, it may visit every key.
func (x *Index) FindKey(t Trouble, preferred protocol.KeyHash) protocol.KeyHash {
	if x.sums.count(t) == 0 {
		return 0
	}
	if k := x.lookUp(preferred); k != nil && x.sumsOf(k).count(t) > 0 {
		return preferred
	}
	for k := range x.keys.all {
		if x.sumsOf(k).count(t) > 0 {
			return k.hash
		}
	}
	return 0
}

// WaitingJob returns the sequence of a waiting job of a key, or 0. It may visit every job.
func (x *Index) WaitingJob(hash protocol.KeyHash) int64 {
	k := x.lookUp(hash)
	if k == nil || x.waiting(k) == 0 {
		return 0
	}
	if k.lane != 0 {
		return x.nodes.at(k.lane).seq
	}
	for id := ID(1); id <= x.nodes.last; id++ {
		if n := x.nodes.at(id); n.state.waiting() && x.keys.at(n.key).hash == hash {
			return n.seq
		}
	}
	return 0
}
