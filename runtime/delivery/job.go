package delivery

import (
	"github.com/workpulling/workpulling/runtime/delivery/internal/backlog"
	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// place says where a job is outside the backlog. A live job is either Queued or has a place, never
// both (I-1, I-2).
type place uint8

const (
	nowhere  place = iota // in the backlog, or ended
	bound                 // held by a binding, unsettled
	settling              // confirmed, dead-lettered or cancelled, not durable yet
)

// job is one stored job that is not packed. Its payload may or may not be in memory.
type job struct {
	backlog.Entry[*job]

	binding   *binding      // while bound, and while settling until the worker is released
	workerSeq int64         // in the binding
	last      uint64        // number of the pod that failed it last: the next try prefers another one
	sentAt    Now           // of the latest dispatch
	startedAt Now           // when the worker reported the start of that delivery; sentAt until then
	task      failures.Task // set by a dispatch, because the headers may leave memory
	reason    string
	history   *failureHistory // nil until a try fails
	unwritten *unwritten      // nil for most jobs
	locks     *protocol.Locks // of the latest dispatch

	headerBytes  int32 // while it is loaded, if memory is bounded
	chargedBytes int32 // its part of binding.bytes
	// checkpointBytes is the size of the latest checkpoint that was read or reported. It outlasts the body.
	checkpointBytes int32

	resendIndex int32 // 1 + its index in fetcher.resends, 0 outside
	applied     protocol.Applied
	place       place
	cancel      cancelState
	trial       failures.Trial // of the current delivery

	forced      bool // its cancellation applies the worker's hang policy; not stored
	dispatched  bool // by this process
	mayHaveRun  bool // one of those deliveries may have started
	answered    bool // the worker has settled the latest delivery
	earlierTry  bool // a claimed try is from before a redrive
	limited     bool // see protocol.Delivery
	once        bool // the latest delivery has made the record of its start; see onceGuard
	unsent      bool // bound, and its delivery waits for such a record
	redelivered bool // the current delivery is not the first
	handedBack  bool // a worker has returned one of those deliveries
	dirty       bool // its counters or unwritten parts wait for a batch
	recounted   bool // its counters have changed, and that is not durable yet
	hasHistory  bool // the queue may have attempts of it
	expired     bool // settling into the dead letters, because it did not start in time
	drained     bool // a drain has ended one of its tries
	resend      bool // bound, and its payload must be read for a resend
	sending     bool // bound, and in memory until the worker has received it
	dead        bool // settling into the dead letters rather than as confirmed
	finished    bool // settling into the dead letters, although its handler finished
	redriven    bool // and not read since: it may have ended before the Redriven event arrived
	recalled    bool // from the one place that a shared worker keeps for the flow
	backedOff   bool // it counts in jobTable.backedOff

	merged         bool // a newer call of its unique name has replaced it
	hasFailureTask bool // the write of its dead letter may have asked for a failure job
	wasDeadLetter  bool // this Controller has redriven it
}

func newJobOf(meta backlog.Meta, body protocol.Job) *job {
	return &job{Meta: meta, Body: body}
}

// succeeded reports whether a settling job ends as confirmed.
func (j *job) succeeded() bool { return !j.dead && j.cancel != cancelFinal }

// attempt returns the number of the next or current try. A try that rejected the job is counted,
// and stays the current one until the dead letter is written.
func (j *job) attempt() int {
	if j.place == settling && j.dead {
		return int(j.Attempts)
	}
	return int(j.Attempts) + 1
}
