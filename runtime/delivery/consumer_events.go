package delivery

import (
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// --- events into the Consumer ---------------------------------------------------------------------------------------

// ConsumerEvent is the closed set of events that ConsumerGroup.Step takes. Those with a Conn concern one
// flow, all others the worker as a whole.
type ConsumerEvent interface{ consumerEvent() }

type (
	// ConsumerTick lets due timers run; hosts send it at or after ConsumerGroup.NextDeadline.
	ConsumerTick struct{}
	// Connected says that a stream to the producer of a flow is open. Flow is one of the names that the group was made with.
	Connected struct {
		Conn ConnID
		Flow string
	}
	// Disconnected says that a stream ended; the host reconnects with back-off by itself.
	Disconnected struct{ Conn ConnID }
	// FromController is one message of the open stream; of an older stream it is dropped.
	FromController struct {
		Conn    ConnID
		Message protocol.ToWorker
	}
	// StreamBusy says that messages are on their way on the open stream. Hosts repeat it within a second while that lasts.
	StreamBusy struct {
		Conn ConnID
		// Moving says that the producer has sent or taken more bytes than heartbeats have.
		Moving bool
		// Unsent says that a new message of the worker would wait behind others.
		Unsent bool
	}
	// Malformed says that a frame of the open stream could not be decoded. It is counted and changes nothing.
	Malformed struct{ Conn ConnID }
	// HandlerDone ends the handler that StartHandler began, whenever that is, also long after it was abandoned.
	HandlerDone struct {
		Run        RunID
		Outcome    protocol.Outcome // Confirmed, Nacked, Rejected, Delayed, or HandedBack when the app could not be reached at all
		Reason     string
		RetryAfter time.Duration
		// Drained says that the worker's drain is the cause of a Nacked or Delayed.
		Drained bool
		// Interrupted qualifies Nacked; see protocol.Settlement.
		Interrupted bool
		// OutOfMemory says that the job failed for lack of memory, and the app survived.
		OutOfMemory bool
		// AskedReplacement says that the handler wants a new worker, so this one starts no further job.
		AskedReplacement bool
		// MaxAttempts qualifies Nacked; see protocol.Settlement.
		MaxAttempts int32
		// ResultOmitted qualifies Confirmed: the handler could not give its result, and Reason says why.
		ResultOmitted bool
		// Uninterrupted qualifies Confirmed: the handler was never told to stop, so its success counts
		// even after its timeout.
		Uninterrupted bool
		// Output is the handler's answer, or nil. The Consumer applies its limits.
		Output *protocol.Output
	}
	// HandlerProgress reports the progress of a running handler.
	HandlerProgress struct {
		Run      RunID
		Progress protocol.Progress
		// KeepPercent and KeepMessage leave that member as the run reported it last.
		KeepPercent, KeepMessage bool
	}
	// ExtendTimeout moves a handler's deadline to at least By from now. It has no effect once the
	// attempt is abandoned or its job is cancelled.
	ExtendTimeout struct {
		Run RunID
		By  time.Duration
	}
	// RestartTimeout says that the app has not begun the job yet, so its time counts from now. It has no
	// effect once the handler has declared limits or extended its timeout.
	RestartTimeout struct{ Run RunID }
	// SaveCheckpoint asks to store at most protocol.MaxCheckpointBytes for the job's next attempt. It
	// replaces an unanswered checkpoint of the run. CheckpointAnswered follows within 30 s.
	SaveCheckpoint struct {
		Run  RunID
		Data []byte
	}
	// QueueCheckpoint is like SaveCheckpoint, but the Consumer keeps the checkpoint until it is stored.
	// CheckpointPending answers it if there is no controller, or once the run's checkpoints have been
	// unstored for Wait. An outage therefore delays a handler only once.
	QueueCheckpoint struct {
		Run  RunID
		Data []byte
		Wait time.Duration
	}
	// AppReady says whether the app answers its port. Until it does there is no demand, and when it stops, unstarted jobs go back.
	AppReady struct{ Ready bool }
	// AppRestarted says that the app process was replaced; every running handler ended with it, in failure, orphans included.
	AppRestarted struct{}
	// Cordon stops demand of all flows if nothing is in flight in any, or in any case if Force (drain): then unstarted jobs go back at once and
	// running ones finish. For Terminating, see protocol.Slots.
	Cordon struct{ Force, Terminating bool }
	// Uncordon takes demand up again.
	Uncordon struct{}
	// ConsumerPaused is the Consumer's twin of Paused.
	ConsumerPaused struct{ For time.Duration }
	// ReconfigureConsumer replaces the tunables.
	ReconfigureConsumer struct{ Config ConsumerConfig }
	// AnnounceTasks sets the valid table that the worker registers with, at all its flows.
	AnnounceTasks struct{ Tasks *protocol.TaskTable }
	// OrphansGone says that the app process is gone that ran the handlers of an earlier sidecar process, while handlers of this one, if any,
	// answer for themselves.
	OrphansGone struct{}
	// HoldClaims hands over what an earlier process of this pod ran of a flow when it died, as ClaimLost. It is claimed at every registration
	// until a controller has ended it; before the first Connected it is part of the first one. Each holds a slot and its MessageID until
	// AppRestarted, OrphansGone, or the handler timeout from now.
	HoldClaims struct {
		Flow   string
		Claims []protocol.Claim
	}
)

func (ConsumerTick) consumerEvent()        {}
func (Connected) consumerEvent()           {}
func (Disconnected) consumerEvent()        {}
func (FromController) consumerEvent()      {}
func (HandlerDone) consumerEvent()         {}
func (HandlerProgress) consumerEvent()     {}
func (ExtendTimeout) consumerEvent()       {}
func (RestartTimeout) consumerEvent()      {}
func (SaveCheckpoint) consumerEvent()      {}
func (QueueCheckpoint) consumerEvent()     {}
func (AppReady) consumerEvent()            {}
func (AppRestarted) consumerEvent()        {}
func (Cordon) consumerEvent()              {}
func (Uncordon) consumerEvent()            {}
func (ConsumerPaused) consumerEvent()      {}
func (ReconfigureConsumer) consumerEvent() {}
func (AnnounceTasks) consumerEvent()       {}
func (HoldClaims) consumerEvent()          {}
func (OrphansGone) consumerEvent()         {}
func (StreamBusy) consumerEvent()          {}
func (Malformed) consumerEvent()           {}

// RunID names one invocation of the handler, unique within the process.
type RunID uint64

// --- actions of the Consumer ----------------------------------------------------------------------------------------

// ConsumerAction is the closed set of actions that ConsumerGroup.Step returns, to be executed in order.
type ConsumerAction interface{ consumerAction() }

type (
	// ToController sends a message on the open stream.
	ToController struct {
		Conn    ConnID
		Message protocol.FromWorker
	}
	// Reconnect ends the open stream and dials again (the controller was silent for a deadline).
	Reconnect struct{ Conn ConnID }
	// StartHandler invokes the app. The host must answer with exactly one HandlerDone for it, or AppRestarted.
	StartHandler struct {
		Run      RunID
		Flow     string
		Delivery protocol.Delivery
		// Log is nil unless the flow keeps logs. The host writes to it at any time, so that a line costs
		// no event. The Consumer only copies it into the settlement.
		Log *history.Log
	}
	// CancelHandler asks the host to give up waiting politely (the attempt is past its timeout and abandoned). The slot stays
	// taken until HandlerDone.
	CancelHandler struct {
		Run RunID
		// Forced says that a forced cancellation is the cause, so the hang policy applies at once.
		Forced bool
	}
	// NotifyCancelled asks the host to tell a handler that its job is cancelled, once for each run. The
	// handler's outcome still counts, and its timeout still applies.
	NotifyCancelled struct{ Run RunID }
	// CheckpointAnswered answers every open SaveCheckpoint and QueueCheckpoint of a run. Code is
	// empty if the latest is durable, and RefusedUnavailable if that is unknown.
	CheckpointAnswered struct {
		Run  RunID
		Code protocol.RefusalCode
	}
	// CheckpointPending answers every open QueueCheckpoint of a run: the latest is not durable yet.
	CheckpointPending struct{ Run RunID }
	// CheckpointDropped warns that a pending checkpoint was given up before it was known to be durable.
	CheckpointDropped struct {
		Flow, MessageID string
		Code            protocol.RefusalCode
	}
	// HandlerHung warns that an abandoned handler has not answered within HangGrace.
	HandlerHung struct{ Flow, MessageID string }
	// OrphanEnded says that a handler of an earlier process holds no slot any more: it need not be remembered.
	OrphanEnded struct{ MessageID string }
	// ProducersEvicted warns that producers were forgotten for want of room, so many since the last warning; at most once a minute.
	ProducersEvicted struct {
		Evicted uint64
		Tracked int
	}
	// DeliveryRefused warns that a delivery was not admissible: nothing runs, and the controller is told.
	DeliveryRefused struct {
		Flow      string
		WorkerSeq int64
		Cause     error
	}
	// Drained says that after a forced Cordon nothing runs and every settlement was taken over by its controller (or there is no
	// binding left that could). Emitted once per drain.
	Drained struct{}
)

func (ToController) consumerAction()       {}
func (Reconnect) consumerAction()          {}
func (StartHandler) consumerAction()       {}
func (CancelHandler) consumerAction()      {}
func (NotifyCancelled) consumerAction()    {}
func (CheckpointAnswered) consumerAction() {}
func (CheckpointPending) consumerAction()  {}
func (CheckpointDropped) consumerAction()  {}
func (HandlerHung) consumerAction()        {}
func (OrphanEnded) consumerAction()        {}
func (ProducersEvicted) consumerAction()   {}
func (DeliveryRefused) consumerAction()    {}
func (Drained) consumerAction()            {}
