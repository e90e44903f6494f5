package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// JobPhase says why a stored job has not finished yet.
type JobPhase string

const (
	// JobScheduled waits for its time, or for the end of a back-off.
	JobScheduled JobPhase = "scheduled"
	// JobBlocked is due, but its key or a limit of the flow holds it back.
	JobBlocked JobPhase = "blocked"
	// JobRunnable waits only for a free slot, in the backlog or at a worker.
	JobRunnable JobPhase = "runnable"
	// JobRunning has started.
	JobRunning JobPhase = "running"
)

// JobCounts count the stored jobs by their JobPhase.
type JobCounts struct {
	Scheduled, Blocked, Runnable, Running int
}

// JobFilter selects stored jobs. A zero field matches every job.
type JobFilter struct {
	Phase JobPhase
	Key   protocol.KeyHash
}

// ListedJob is a stored job as the Controller knows it. The queue has its id and key.
type ListedJob struct {
	StoreSeq int64
	Phase    JobPhase
	// BlockedBy says in a few words what holds a blocked job back.
	BlockedBy string
	// NotBefore is when a scheduled job is due.
	NotBefore time.Time
	// Worker is the name of the pod that holds the job.
	Worker string
}

// KeyStats describes the stored jobs of one key.
type KeyStats struct {
	Key protocol.KeyHash
	// StoreSeq is that of one job of the key, from which the queue can tell the key's name.
	StoreSeq         int64
	Waiting, Running int
	// DeadLetter is the sequence of the dead letter that blocks the key, or 0.
	DeadLetter int64
}
