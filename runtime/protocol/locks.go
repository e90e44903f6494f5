package protocol

// Locks are the hashes of what a running job keeps from other jobs. 0 is none. A worker only repeats
// them, so that a later producer knows them even if the job has ended.
type Locks struct {
	// Key is set if the flow limits its keys, and Name for a unique job.
	Key, Name KeyHash
	// Task is the name of a limited task. Value is the job's value of the member Per.
	Task, Per, Value KeyHash
}

// AbandonedHandler is a handler that still runs after its attempt has been settled as Abandoned.
type AbandonedHandler struct {
	StoreSeq int64
	Locks    Locks
}
