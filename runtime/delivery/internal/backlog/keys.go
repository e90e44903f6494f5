package backlog

import (
	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// The methods in this file are those of schedule.Index about the state of keys.

// Keys returns the index, for the failures of keys and the limits of tasks.
func (b *Backlog[J]) Keys() *schedule.Index { return b.index }

// BeginRemoval lets a key keep its turn while the job that is removed next ends or is replaced.
func (b *Backlog[J]) BeginRemoval(key protocol.KeyHash) { b.index.BeginRemoval(key) }

// EndRemoval undoes BeginRemoval.
func (b *Backlog[J]) EndRemoval(key protocol.KeyHash) { b.index.EndRemoval(key) }

// Failing reports whether a key is failing.
func (b *Backlog[J]) Failing(key protocol.KeyHash) bool { return b.index.Failing(key) }

// Unfinished counts the jobs that a key has here, and those that occupy it.
func (b *Backlog[J]) Unfinished(key protocol.KeyHash) int { return b.index.Unfinished(key) }

// FindKey returns a key that has a trouble, the preferred one if possible, or 0.
func (b *Backlog[J]) FindKey(t schedule.Trouble, preferred protocol.KeyHash) protocol.KeyHash {
	return b.index.FindKey(t, preferred)
}

// WaitingJob returns the sequence of a waiting job of a key, or 0.
func (b *Backlog[J]) WaitingJob(key protocol.KeyHash) int64 { return b.index.WaitingJob(key) }
