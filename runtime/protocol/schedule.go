package protocol

import (
	"crypto/sha256"
	"encoding/binary"
	"time"
)

// Priority is a job's share of the workers when jobs compete. The values are stored.
type Priority uint8

// The priorities are served in the ratio 16 (high) to 4 (normal) to 1 (low).
const (
	PriorityNormal Priority = iota
	PriorityHigh
	PriorityLow
)

// String returns the priority as the header spells it.
func (p Priority) String() string {
	switch p {
	case PriorityNormal:
		return "normal"
	case PriorityHigh:
		return "high"
	case PriorityLow:
		return "low"
	default:
		return "unknown"
	}
}

// MaxKeyBytes bounds Schedule.Key.
const MaxKeyBytes = 256

// Schedule holds the scheduling options of one job, with absolute times. The zero value is a job
// that runs in store order.
type Schedule struct {
	// NotBefore is the earliest start. A retry moves it to the end of the back-off.
	NotBefore time.Time
	// Expires is when a job that is still waiting becomes a dead letter.
	Expires  time.Time
	Priority Priority
	// Key groups jobs, such as those of one tenant. Keys take turns.
	Key string
	// Place, unless 0, is the store sequence at which the job stands in the order of its key and its name. No header
	// sets it: a job inherits it from the one that it replaces.
	Place int64
	// Unique, unless 0, stands for the name of a unique job. The producer computes it, because it
	// covers the job's owner. A job without one gets a PrivateName when it dies with a failure task.
	Unique KeyHash
	// Held keeps a final step from starting until it is rescheduled. No header sets it.
	Held bool
	// KeyInherited is set for a final step whose Key is not its own. While Held, it takes no turn in that key's order.
	KeyInherited bool
}

// Replacement names an earlier job whose id a submission takes over.
type Replacement struct {
	// StoreSeq and Status, one of the queue package's, are those that the job must still have.
	StoreSeq int64
	Status   string
	// Place is the Schedule.Place of the new job if its key is strict, or if it takes the unique name of an unfinished job.
	Place int64
	// Unique, unless 0, is the Schedule.Unique of the new job, whatever its headers say.
	Unique KeyHash
	// Merge marks a newer call of a unique job that waits. The new job keeps that one's place and the
	// earlier start, and the callers who wait for it go on waiting.
	Merge bool
	// Audit, unless empty, is the text of an audit line.
	Audit string
}

// IsZero reports whether no option is set.
func (s Schedule) IsZero() bool {
	hasTimes := !s.NotBefore.IsZero() || !s.Expires.IsZero()
	return !hasTimes && s.Priority == PriorityNormal && s.Key == "" && s.Unique == 0 && !s.Held
}

// KeyHash stands for a key in memory, so that a job's cost does not depend on the key's length.
// It is 0 only for no key. Two keys with one hash would share their turns and limits.
type KeyHash uint64

// HashKey returns the hash of a key. It is cryptographic, so a submitter cannot choose a key that
// collides with another's.
func HashKey(key string) KeyHash {
	if key == "" {
		return 0
	}
	sum := sha256.Sum256([]byte(key))
	return KeyHash(max(binary.BigEndian.Uint64(sum[:]), 1))
}

// NameInKey returns the unique name that a name has among the jobs of a key, so that the calls of two
// tenants never merge. The result is stored, so it must not change between releases.
func NameInKey(name KeyHash, key string) KeyHash {
	if key == "" {
		return name
	}
	return HashKey(string(binary.BigEndian.AppendUint64(nil, uint64(name))) + key)
}

// PrivateName returns the unique name that the job with a store sequence shares with its failure
// jobs and its replacements, if it has no other. No key is empty, so it is no NameInKey.
func PrivateName(seq int64) KeyHash {
	return HashKey(string(binary.BigEndian.AppendUint64(nil, uint64(seq))))
}
