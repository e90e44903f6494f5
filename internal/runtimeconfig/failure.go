package runtimeconfig

// Codes of FlowStats.failure_code: why reliable delivery failed, where the operator tells causes apart. Empty is any other cause, such as
// an error of the disk, which failure_reason describes.
const (
	FailureFenced    = "fenced"    // a newer writer owns the queue
	FailureConflict  = "conflict"  // the queue contradicts the writer or itself
	FailureFormat    = "format"    // the data were written by a newer version
	FailureProtocol  = "protocol"  // something that no retry heals
	FailureRegressed = "regressed" // the queue went back in time
)

// QueueConnectionMissing is the FlowStats.queue_code of a shared queue whose connection string is not there.
const QueueConnectionMissing = "connection-missing"

// QueueFull is the FlowStats.queue_code of a queue that has no room for new jobs, while those that it holds are worked off.
const QueueFull = "full"

// QueueNoMemory is the FlowStats.queue_code of a queue that cannot be loaded, or takes no new jobs,
// because of the producer's memory limit. The message ends with the remedy.
const QueueNoMemory = "no-memory"

// QueueLocked is the FlowStats.queue_code of a Local queue whose volume another process holds, which ends by itself with that process.
const QueueLocked = "locked"

// QueueForeign is the FlowStats.queue_code of a queue that belongs to another flow and is not loaded.
const QueueForeign = "foreign"

// Values of FlowStats.state.
const (
	StateLoading   = "Loading"   // the queue is not read yet, so there are no numbers
	StateRunning   = "Running"   // takes jobs and hands them out
	StateSuspended = "Suspended" // hands out none, and may refuse new ones
	StateDraining  = "Draining"  // hands out what is stored
	StateFailed    = "Failed"    // does neither until a person says otherwise
	StateStandby   = "Standby"   // does not own the shared queue of its flow, and so has no numbers
)

// HasCounts reports whether a producer in that state knows the jobs of its queue. Before its first
// load, which sets the epoch, its zeros would look like a loss. A halted producer's counts describe a
// queue that may no longer exist. During a reload it keeps its last counts.
func HasCounts(state string, epoch uint64) bool {
	return state != StateFailed && (epoch > 0 || state != StateLoading)
}

// Values of FlowStats.verification: how a producer verifies tokens.
const (
	VerifiedOffline  = "Offline"     // with the public keys of the cluster
	VerifiedByReview = "TokenReview" // by the API server
	Unverified       = "Unavailable" // not at all
)

// MemoryRemedy is part of every message about a sidecar that lacks memory.
const MemoryRemedy = "raise spec.runtime.resources.limits.memory"
