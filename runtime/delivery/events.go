package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Now is monotonic time since an arbitrary start of this process.
type Now = time.Duration

// ConnID names one live stream of a peer, unique within the process and never reused.
type ConnID uint64

// OpID names one queue operation; a result with another OpID than the one in flight is dropped (G-143).
type OpID uint64

// Worker is what the host has verified about the peer of a stream.
type Worker = protocol.WorkerIdentity

// --- events into the Controller -------------------------------------------------------------------------------------

// Event is the closed set of events that Controller.Step takes.
type Event interface{ controllerEvent() }

type (
	// Start begins the first load. Nothing else happens before it.
	Start struct {
		// Shared says that another process can load the queue. The Controller then starts jobs only
		// while its ownership is confirmed, and the host must answer ConfirmOwnership.
		Shared bool
		// DiscoverableIn is how long workers may still get the address of an earlier producer from a
		// DNS cache. The wait for them after a load is that much longer.
		DiscoverableIn time.Duration
	}
	// Tick lets due timers run; hosts send it at or after Controller.NextDeadline.
	Tick struct{}
	// Loaded answers LoadQueue. It carries the rows either in Rows, at about 100 bytes each, or in
	// Packed, which the Controller takes over. If Packed is set, Rows is ignored.
	Loaded struct {
		Op    OpID
		Epoch queue.Epoch
		State queue.State
		// Plain says that the queue is no queue.FeatureQueue.
		Plain bool
		Rows  []queue.Row
		// Tasks goes with Rows; see PackedRows.SetTasks.
		Tasks  *protocol.TaskTable
		Err    error
		Packed *PackedRows
	}
	// Applied answers ApplyBatch.
	Applied struct {
		Op     OpID
		Result queue.Result
		Err    error
	}
	// JobsRead answers ReadJobs, in the order asked.
	JobsRead struct {
		Op   OpID
		Jobs []protocol.Job
		Err  error
	}
	// OwnershipChecked answers ConfirmOwnership.
	OwnershipChecked struct {
		Op    OpID
		Owned bool
		Err   error
	}
	// ProducerAttached opens an endpoint that wants at most MaxCredits open tokens.
	// With 1, the endpoint gets its next token only when its last submission is complete.
	ProducerAttached struct {
		Conn       ConnID
		MaxCredits int
		// Notify asks for DeliveryConfirmed of every job of the flow.
		Notify bool
	}
	// ProducerDetached ends an endpoint and its grants.
	ProducerDetached struct{ Conn ConnID }
	// ProducerMessage is one message of an attached endpoint. Digest belongs to a Produced.
	ProducerMessage struct {
		Conn    ConnID
		Digest  queue.Digest
		Message protocol.FromProducer
	}
	// WorkerConnected introduces a verified stream.
	WorkerConnected struct {
		Conn   ConnID
		Worker Worker
	}
	// WorkerMessage is one message of a connected worker.
	WorkerMessage struct {
		Conn    ConnID
		Message protocol.FromWorker
	}
	// WorkerSending says that a worker was alive at Since or later, although its message may be incomplete or unread.
	WorkerSending struct {
		Conn  ConnID
		Since Now
	}
	// WorkerDisconnected is the fast path of worker loss: the stream ended. The binding survives until the liveness deadline, so
	// that a reconnecting worker keeps what it runs; unless Gone.
	WorkerDisconnected struct{ Conn ConnID }
	// WorkerGone is positive evidence that a pod's process is over: pod deleted, or another boot nonce holds its identity.
	WorkerGone struct {
		PodUID string
		// BootNonce is the incarnation that is over; empty means the pod with all of them.
		BootNonce string
		Reason    string
	}
	// WorkerTerminating says that the deletion of a pod has begun; see protocol.WorkerIdentity.Terminating.
	WorkerTerminating struct{ PodUID string }
	// Paused tells the machine that its host noticed a pause of the process longer than a heartbeat; every silence deadline
	// is extended by it.
	Paused struct{ For time.Duration }
	// ClockSet tells the wall time at the event's Now. Hosts send it before Start, and whenever the wall
	// clock has moved against the monotonic one.
	ClockSet struct{ Wall time.Time }
	// QueueAnswers tells that the host found the queue answering again after an outage: what waits to be tried again is tried now, for
	// an owner that goes on waiting looks to its standbys like one for which the queue does not work.
	QueueAnswers struct{}
	// QueueHasRoom tells that the queue would take new jobs again, for the Stats alone: jobs are tried all the time.
	QueueHasRoom struct{}
	// WatermarkSeen shows the Stats.Watermark of another session, before Start or while running. If
	// the queue is behind it, the Controller fails with a *queue.RegressedError. A Trusted watermark
	// counts even if the queue no longer has the secret that signed it.
	WatermarkSeen struct {
		Watermark string
		Trusted   bool
	}
	// Reconfigure replaces the tunables without dropping bindings (B-264).
	Reconfigure struct{ Config ControllerConfig }
	// SetIntake opens or closes the door for new jobs (suspend, flow deletion). Dispatch of what is stored follows Dispatch.
	SetIntake struct{ Open, Dispatch bool }
	// SuspendTasks replaces the names of the tasks whose jobs are stored but do not start.
	SuspendTasks struct{ Names []string }
	// Redriven tells that a dead letter went back among the stored jobs, by a write under Epoch. It says nothing new to a Controller
	// that has loaded the queue since. A host decides about a job only while the Controller does not hold it (Holds): before that,
	// the Controller may not know yet that its dead letter is written, and may write it again.
	Redriven struct {
		Epoch queue.Epoch
		Row   queue.Row
	}
	// Dropped tells that a dead letter was settled for good, by a write under Epoch. The same holds as for Redriven.
	Dropped struct {
		Epoch queue.Epoch
		Ref   queue.JobRef
		// Superseded says that it was cancelled, as SupersedeLetter asks.
		Superseded bool
	}
	// ClaimsResolved answers ResolveClaims with its first three fields. Ended are the jobs whose end is durable, Confirmed those of
	// them that were dead letters until now, Dropped those that a person dropped. What a host could not find out before it ended is in none.
	ClaimsResolved struct {
		Epoch                     queue.Epoch
		PodUID, BindingID         string
		Ended, Confirmed, Dropped []queue.JobRef
		// Cancelled are those of Ended that were cancelled.
		Cancelled []queue.JobRef
		// Forgotten are those of Ended that the queue no longer knows, so that their outcome is unknown.
		Forgotten []queue.JobRef
		// ResultsOmitted counts those of Confirmed whose result was stored without its body.
		ResultsOmitted int
	}
	// CancelRequested asks to cancel stored jobs, with one audit line for all of them. It has no answer
	// and may be ignored, as during a load: the host repeats it until Controller.Requests shows its effect.
	CancelRequested struct {
		Refs  []queue.JobRef
		Audit string
		// Force also applies to jobs that are cancelled already. It lasts for the session.
		Force bool
	}
	// RunNowRequested asks to end the delay of a job. The host repeats it in each new session until
	// Controller.Requests shows that it is durable.
	RunNowRequested struct {
		Ref   queue.JobRef
		Audit string
		// InTurn keeps the job from passing a pause or the limit of a failing key.
		InTurn bool
	}
)

func (Start) controllerEvent()              {}
func (Tick) controllerEvent()               {}
func (Loaded) controllerEvent()             {}
func (Applied) controllerEvent()            {}
func (JobsRead) controllerEvent()           {}
func (OwnershipChecked) controllerEvent()   {}
func (ProducerAttached) controllerEvent()   {}
func (ProducerDetached) controllerEvent()   {}
func (ProducerMessage) controllerEvent()    {}
func (WorkerConnected) controllerEvent()    {}
func (WorkerMessage) controllerEvent()      {}
func (WorkerSending) controllerEvent()      {}
func (WorkerDisconnected) controllerEvent() {}
func (WorkerGone) controllerEvent()         {}
func (WorkerTerminating) controllerEvent()  {}
func (Paused) controllerEvent()             {}
func (ClockSet) controllerEvent()           {}
func (QueueAnswers) controllerEvent()       {}
func (QueueHasRoom) controllerEvent()       {}
func (WatermarkSeen) controllerEvent()      {}
func (Reconfigure) controllerEvent()        {}
func (SetIntake) controllerEvent()          {}
func (SuspendTasks) controllerEvent()       {}
func (Redriven) controllerEvent()           {}
func (Dropped) controllerEvent()            {}
func (ClaimsResolved) controllerEvent()     {}
func (CancelRequested) controllerEvent()    {}
func (RunNowRequested) controllerEvent()    {}

// --- actions of the Controller --------------------------------------------------------------------------------------

// Action is the closed set of actions that Controller.Step returns, to be executed in order.
type Action interface{ controllerAction() }

type (
	// LoadQueue asks the host to call WorkQueue.Load.
	LoadQueue struct{ Op OpID }
	// ApplyBatch asks the host to call WorkQueue.Apply; at most one is in flight.
	ApplyBatch struct {
		Op    OpID
		Epoch queue.Epoch
		Batch queue.Batch
	}
	// ReadJobs asks for payloads that are not in memory; at most two are in flight, besides an ApplyBatch.
	ReadJobs struct {
		Op   OpID
		Seqs []int64
		// TypesOnly lets the host answer with jobs that have nothing but the header of their type.
		TypesOnly bool
	}
	// ConfirmOwnership asks whether the latest load of a shared queue is still the one that gave Epoch.
	// The host must read that after this action, and give up after Timeout.
	ConfirmOwnership struct {
		Op      OpID
		Epoch   queue.Epoch
		Timeout time.Duration
	}
	// ToProducer sends a message to an endpoint; a failed send is message loss (G-078).
	ToProducer struct {
		Conn    ConnID
		Message protocol.ToProducer
	}
	// ToWorker sends a message to a worker's stream; a failed send is message loss.
	ToWorker struct {
		Conn    ConnID
		Message protocol.ToWorker
	}
	// CloseWorker ends a worker's stream after the messages before it.
	CloseWorker struct {
		Conn ConnID
		Code protocol.RefusalCode
	}
	// JobSettled tells the host how a job ended, after that is durable; for `?wait=confirmed` and metrics.
	JobSettled struct {
		Ref          queue.JobRef
		DeadLettered bool
		Reason       string
		Cancelled    bool
		// Merged says that the job goes on under another sequence; see protocol.Replacement.
		Merged bool
		// Forgotten says that the job may have ended under another producer, and the queue no longer knows how.
		Forgotten bool
	}
	// ResolveClaims asks the host about jobs that a worker has finished and this Controller does not hold: they ended before. One that
	// lies among the dead letters under that very store sequence is to be confirmed, under the epoch given. The host
	// goes on until it knows. Without a PodUID the claim came before the end.
	ResolveClaims struct {
		Epoch             queue.Epoch
		PodUID, BindingID string
		Refs              []queue.JobRef
		// Results has the result of each ref if the flow keeps results. It and Callbacks belong into the
		// batch that confirms.
		Results   []queue.JobResult
		Callbacks bool
	}
	// SupersedeLetter asks the host to cancel a dead letter, because the newer job By of its unique name
	// waits for that. It is a decision like a drop. The host goes on until it has sent Dropped, the job is
	// no dead letter any more, or the queue has been loaded again.
	SupersedeLetter struct {
		Epoch        queue.Epoch
		StoreSeq, By int64
	}
	// Failed says that the Controller has stopped permanently. It is sent at most once (I-11).
	Failed struct {
		Stage Stage
		Cause error
	}
)

func (LoadQueue) controllerAction()        {}
func (ApplyBatch) controllerAction()       {}
func (ReadJobs) controllerAction()         {}
func (ConfirmOwnership) controllerAction() {}
func (ToProducer) controllerAction()       {}
func (ToWorker) controllerAction()         {}
func (CloseWorker) controllerAction()      {}
func (JobSettled) controllerAction()       {}
func (ResolveClaims) controllerAction()    {}
func (SupersedeLetter) controllerAction()  {}
func (Failed) controllerAction()           {}

// Stage says which step of reliable delivery failed (G-161).
type Stage string

const (
	StageLoad     Stage = "Load"
	StageStore    Stage = "Store"
	StageAccept   Stage = "Accept"
	StageConfirm  Stage = "Confirm"
	StageProtocol Stage = "Protocol"
)
