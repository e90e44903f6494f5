package protocol

// Limits of what a handler can return or store.
const (
	// MaxResultBytes is the most that a flow may allow for one result.
	MaxResultBytes = 8 << 20
	// MaxFailureOutputBytes is how much of a failed attempt's answer is kept.
	MaxFailureOutputBytes = 1 << 10
	// MaxCheckpointBytes bounds a checkpoint.
	MaxCheckpointBytes = 64 << 10
	// MaxContentTypeBytes bounds Output.ContentType.
	MaxContentTypeBytes = 256
	// MaxProgressBytes bounds Progress.Message.
	MaxProgressBytes = 256
)

// Output is a handler's answer: the result of a success, or the start of a failure's answer. It is
// as confidential as a payload, and is never logged.
type Output struct {
	ContentType string
	// Body is the whole result, or nil if the result exceeds Delivery.MaxResultBytes. For a failure it
	// has at most MaxFailureOutputBytes.
	Body []byte
	// Size is the length of the whole answer.
	Size int64
}

// Progress is what a running handler last said about its work.
type Progress struct {
	// Percent is between 0 and 100.
	Percent float64
	Message string
}

// CancelJobs asks a worker to end deliveries whose cancellation is stored. The worker hands back
// those that have not started, and tells the handlers of the others. It settles each with the
// handler's own outcome, so a success stands. The message is repeated until they are settled.
type CancelJobs struct {
	BindingID  string
	WorkerSeqs []int64
}

// JobReport carries the progress or the checkpoint of a running delivery, or both. Like a
// Settlement, it counts only if sequence, MessageID and attempt all match.
type JobReport struct {
	BindingRef
	WorkerSeq int64
	MessageID string
	Attempt   int
	// Progress is nil if it has not changed.
	Progress *Progress
	// CheckpointID is 0 if there is no checkpoint. It rises with each checkpoint of the worker
	// process, and the report is repeated until a CheckpointAck names it.
	CheckpointID uint64
	// Checkpoint replaces the job's checkpoint. An empty one removes it.
	Checkpoint []byte
}

// CheckpointAck answers the checkpoint of a JobReport.
type CheckpointAck struct {
	BindingID    string
	CheckpointID uint64
	// Code is empty if the checkpoint is durable. Otherwise it is RefusedFenced, RefusedUnsupported or
	// RefusedQueueFull.
	Code RefusalCode
}

const (
	// RefusedFenced refuses the checkpoint of an attempt that no longer holds its job.
	RefusedFenced RefusalCode = "fenced"
	// RefusedUnsupported refuses a request that needs a capability which the producer or its queue
	// lacks.
	RefusedUnsupported RefusalCode = "unsupported"
)

func (JobReport) fromWorker()   {}
func (CancelJobs) toWorker()    {}
func (CheckpointAck) toWorker() {}
