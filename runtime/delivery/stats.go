package delivery

import (
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/delivery/internal/revisions"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// Random is the source of everything random in the machines. ID returns a fresh unguessable id of at least 128 bits in
// printable ASCII; Float64 returns a number in [0,1) for jitter.
type Random interface {
	ID() string
	Float64() float64
}

// Phase says what a Controller is doing as a whole.
type Phase string

const (
	PhaseLoading Phase = "Loading" // waiting for a load, or retrying it
	PhaseRunning Phase = "Running" // accepts and dispatches
	PhaseFailed  Phase = "Failed"  // a terminal failure was raised; inert
)

// Stats is a snapshot of a Controller for status, metrics and invariants. Counters count since this Controller was made.
type Stats struct {
	Phase   Phase
	Session string
	Epoch   queue.Epoch
	Cursor  int64
	// Watermark is for the host to keep outside the queue; see WatermarkSeen.
	Watermark string

	BacklogJobs   int   // stored, held by no worker, due now
	BacklogBytes  int64 // payload bytes of all stored jobs held by no worker
	DelayedJobs   int   // stored, held by no worker, waiting for their time or a back-off
	InFlight      int   // held by bindings, unsettled
	DeadLetters   int64
	FreeDemand    int   // demand that no delivery has used yet
	OpenGrants    int   // tokens granted and not answered
	DirtyConfirms int   // settlements not durable yet
	MemoryBytes   int64 // payload bytes in memory

	// Jobs counts every stored job once.
	Jobs JobCounts
	// Waits counts those that do not run by their reason, and RetryingJobs those that have failed a try.
	Waits        waits.Counts
	RetryingJobs int
	// WantedSlots is how many handler slots the flow could use: for the running jobs, and for those
	// that the keys and limits would let start now or within WakeAhead.
	WantedSlots int
	// Outage is set while calls fail or are delayed and none succeeds, so that more workers would not help.
	Outage bool
	// Slots counts the handler slots that the workers offer this flow. SlotLimit is the most that the
	// flow's limits can keep busy.
	Slots, SlotLimit int
	// Startable counts the jobs of the backlog that neither their time nor their key holds back.
	Startable int
	// BlockedKeys counts the keys whose jobs wait behind a dead letter.
	BlockedKeys int
	// FullKeys counts the keys that have KeyMaxJobs jobs.
	FullKeys int
	// FailingKeys counts the keys whose jobs keep failing, and KeyFailure is the latest reason
	// for one of them.
	FailingKeys int
	KeyFailure  string
	// TimingOutJob is the id of a job that keeps passing its timeout, last in the pool TimingOutPool.
	TimingOutJob, TimingOutPool string
	// FailingJob is the id of an unfinished job that has failed three attempts or more.
	FailingJob string
	// FailingJobFailure is its latest failure. The reason includes the handler's response.
	FailingJobFailure Failure
	// FailingJobRetriedFor is the time until its Progress.RetriesEnd, or 0 without a limit.
	FailingJobRetriedFor time.Duration
	// DelayReason is set while the handlers keep delaying jobs and none succeeds, or keep delaying one job
	// for ten minutes. It is the latest reason.
	DelayReason string
	// HistoryLoss says why a log or input was dropped within the last minute, or is 0.
	HistoryLoss history.Loss
	// DeclaredTasks merges the tables that the workers have announced, and is nil if none ever has.
	DeclaredTasks *protocol.TaskTable
	// LimitedTasks are the tasks that have a limit or are suspended, sorted by name.
	LimitedTasks []LimitedTask
	// Capabilities are all once a queue.FeatureQueue has been loaded, and otherwise none.
	Capabilities protocol.Capabilities

	// BacklogMaxJobs and BacklogMaxBytes are the configured bounds of the backlog.
	BacklogMaxJobs  int
	BacklogMaxBytes int64

	// OldestBacklogStoreSeq is the lowest store sequence in the backlog or prefetched, or 0. It leaves out the
	// jobs that were scheduled: LongestOverdue is how long the first of those has been due. Both leave out LimitedTasks.
	OldestBacklogStoreSeq int64
	LongestOverdue        time.Duration
	// LoadFailing is set after a minute of failing loads and clears itself; CreditWithheld while confirms cannot be written.
	LoadFailing    bool
	CreditWithheld bool
	// QueueError is the last error of the queue while it is failing, else empty.
	QueueError string
	// QueueLacksMemory: QueueError is a queue.ErrNoMemory.
	QueueLacksMemory bool
	// QueueFull: the queue had no room for the latest new job. Stored jobs go on.
	QueueFull        bool
	IsolatedConfirms int

	// AwaitedWorkers is how many workers are waited for after a load before reloaded jobs are dispatched; 0 when nothing waits.
	AwaitedWorkers int

	Accepted, Confirmed, DeadLettered, Redelivered, Nacked, HandedBack uint64
	// Abandoned counts those of Nacked whose handler ran past its timeout.
	Abandoned uint64
	// Excused counts those of Nacked that used no attempt, because every job failed.
	Excused uint64
	// Expired counts those of DeadLettered that did not start in time.
	Cancelled, Expired uint64
	// ResultsOmitted counts confirmed jobs whose result was too large or not returned.
	ResultsOmitted uint64
	// Adopted counts running jobs that went on in a new binding by a worker's claim, Claimed those completed by one.
	Adopted, Claimed uint64
	// Throttled counts how often a bound on memory made the flow take less.
	Throttled Throttled
	// Dropped counts refused or ignored messages by reason (B-280).
	Dropped map[string]uint64
	// Executions are by pool. They leave out revisions that have long had no worker.
	Executions map[string]Executions
	// Rollouts is what the operator paces rollouts by.
	Rollouts revisions.Report

	Bindings []BindingStats
	// Paused are the pool revisions whose every job fails, Quarantined the pods that are kept away.
	Paused      []RevisionStats
	Quarantined []QuarantineStats
	// Stall says in one sentence why stored jobs do not move although workers are bound, or is empty.
	Stall string
	// WaitingSuspect is the id of a job that may crash its worker and waits for one that can be spared.
	WaitingSuspect string
	// LastAttemptJob is the id of a job that has failed on the pod LastAttemptWorker, and keeps its
	// last attempt for another worker.
	LastAttemptJob, LastAttemptWorker string
	// UnexplainedWorkers are the UIDs of the pods that a WorkersExplained is awaited for.
	UnexplainedWorkers []string
	// Pauses counts how often a revision was paused.
	Pauses uint64
	// TrackedWorkers and TrackedStreams are how many pods and streams of workers are remembered.
	TrackedWorkers, TrackedStreams int
}

// LimitedTask describes a task that has a limit or is suspended.
type LimitedTask struct {
	protocol.Task
	// PerDiffers says that Per is empty because the workers declare different ones.
	PerDiffers bool
	Suspended  bool
	// Running counts the jobs that workers hold, and the abandoned handlers.
	Running int
	// Waits counts the due jobs that the task's own limits or its suspension hold back.
	Waits waits.Counts
	// NextStoreSeq is that of a job that waits only for a slot, or 0. StartableFor bounds how long it has done so.
	NextStoreSeq int64
	StartableFor time.Duration
}

// BindingStats describes one binding.
type BindingStats struct {
	BindingID  string
	Worker     Worker
	InFlight   int
	Started    int
	FreeDemand int
	Connected  bool
	Draining   bool
	// RestartWanted is the worker's ConsumerStatus.RestartWanted.
	RestartWanted bool
	// Replace says why the worker wants to be drained and replaced, if it does.
	Replace protocol.ReplaceCause
	// AwaitsReplacementFor is how long a worker with a Replace has had no job without being drained.
	AwaitsReplacementFor time.Duration
	// BrokenReason is set while the worker fails jobs that its peers finish, and gets only trial jobs.
	// It is the reason of the failure that showed this.
	BrokenReason string
	// PauseReason is set while the worker gets only trial jobs, but is neither known to be broken nor
	// part of a revision in Stats.Paused. It is the reason of its latest failure.
	PauseReason string
	// OutOfMemory is set for a minute after a job failed there for lack of memory.
	OutOfMemory bool
	// Level is that of the worker's runtime.
	Level int
}

// Work is what a worker has on its hands of one flow: the part of ConsumerStatus that can be read after every step.
type Work struct {
	Running   int // handlers in progress, abandoned ones included
	Buffered  int // deliveries not started
	Unsettled int // running, buffered, and settlements not taken over
	// Registered says that there is a binding and its controller speaks.
	Registered bool
}

// ConsumerStatus is a snapshot of a worker's machine, or of its part in one flow.
type ConsumerStatus struct {
	// Flow is empty in the status of the whole worker.
	Flow string
	// Registered says that there is a binding and its controller speaks; of the whole worker, in every flow.
	Registered bool
	// EverRegistered says that there was one before; of the whole worker, in any flow.
	EverRegistered bool
	BindingID      string // of the whole worker only where it pulls from one flow
	Session        string // likewise
	Running        int    // handlers in progress, abandoned ones included
	Buffered       int    // deliveries not started
	Unsettled      int    // running, buffered, settlements not taken over, and finished jobs that no controller was told of
	// OutputBytes is the size of the results that no producer has stored yet.
	OutputBytes int64
	// Hung counts those of Running that are past their timeout.
	Hung int
	// LastRefusal is why the latest registration was refused, else empty.
	LastRefusal                                                   string
	Started, Confirmed, Nacked, HandedBack, Abandoned, Duplicates uint64
	Dropped                                                       map[string]uint64
	// OlderEpochs counts bindings that were turned away because a newer writer of the same queue is known (B-072); Rivals counts
	// those that show two producers under one name that do not know of each other (B-217).
	OlderEpochs, Rivals uint64

	// What follows is of the whole worker.
	Cordoned bool
	Draining bool
	Drained  bool
	AppReady bool
	// Concurrency is how many handlers can run at once, over all flows.
	Concurrency int
	// HandlerTimeout is the timeout of the next handler.
	HandlerTimeout time.Duration
	// DrainingFor is how long ago the drain began; 0 without one.
	DrainingFor Now
	// ExtendedFlow and ExtendedMessageID name the running job whose extended timeout ends last, if any.
	ExtendedFlow, ExtendedMessageID string
	// Orphaned counts the slots taken by handlers that an earlier process of the pod began; they are no part of Running and Unsettled.
	Orphaned int
	// RestartWanted says that a handler hangs and the other jobs are finished: the host should restart
	// the app or replace the pod. See ConsumerConfig.RestartHung.
	RestartWanted bool
	// Replace says why the host should drain and replace the worker, if it should.
	Replace protocol.ReplaceCause
	// TrackedProducers is how many queues the worker remembers something about; EvictedProducers counts those forgotten because there were
	// more than MaxProducers, IdleProducers those that were silent for too long.
	TrackedProducers                int
	EvictedProducers, IdleProducers uint64
	// IdleSince is when the last handler ended or the first registration happened; meaningful while Idle.
	IdleSince Now
	Idle      bool
	// Flows are the parts, in the order that the group was made with.
	Flows []ConsumerStatus
}
