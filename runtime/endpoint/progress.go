package endpoint

import (
	"context"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/time/rate"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// JobProgress is the state of an unfinished job beyond what the queue stores. It is kept in memory,
// so a restart of the producer resets it.
type JobProgress struct {
	// Worker is the name of the pod that holds the job. Running is true once it reported the start.
	Worker  string
	Running bool
	// LastFailure, LastWorker and FailedAt say why, where and when the latest try failed.
	LastFailure, LastWorker string
	FailedAt                time.Time
	// NextTry is when the job's back-off ends, or the zero time if it is not in one.
	NextTry time.Time
	// Phase and BlockedBy say why a stored job has not finished.
	Phase     delivery.JobPhase
	BlockedBy string
	// Reported is the zero value unless the running attempt has reported progress.
	Reported ReportedProgress
}

// Progress returns the state of a job, or the zero value if nothing is known about it. It returns
// ErrUnavailable after Run has ended.
func (p *Producer) Progress(ctx context.Context, ref queue.JobRef) (JobProgress, error) {
	var state delivery.Progress
	var listed delivery.ListedJob
	if err := p.loop.call(ctx, func() {
		if p.controller != nil {
			state = p.controller.Progress(ref)
			listed, _ = p.controller.Describe(ref)
		}
	}); err != nil {
		return JobProgress{}, err
	}
	start := p.wallStart()
	progress := JobProgress{Worker: state.Worker, Running: state.Running, Phase: listed.Phase, BlockedBy: listed.BlockedBy}
	if state.HasReported {
		progress.Reported = ReportedProgress{Progress: state.Reported, At: start.Add(state.ReportedAt)}
	}
	if f := state.LastFailure; f.Attempt > 0 {
		progress.LastFailure, progress.LastWorker, progress.FailedAt = f.Reason, f.Worker, start.Add(f.At)
	}
	if state.NextTry > 0 {
		progress.NextTry = start.Add(state.NextTry)
	}
	return progress, nil
}

// failureLogBurst is how many failures are logged at once. After that it is one a second.
const failureLogBurst = 10

// failureLog logs failed tries at a bounded rate.
type failureLog struct {
	listener   func(delivery.Failure, int)
	limiter    *rate.Limiter
	suppressed int // since the last line
}

// newFailureLog writes to log unless there is a listener.
func newFailureLog(log logr.Logger, listener func(delivery.Failure, int)) failureLog {
	if listener == nil {
		listener = func(f delivery.Failure, suppressed int) {
			log.Info("job failed", "messageID", f.Ref.MessageID, "attempt", f.Attempt, "worker", f.Worker,
				"reason", f.Reason, "deadLettered", f.DeadLettered, "suppressed", suppressed)
		}
	}
	return failureLog{listener: listener, limiter: rate.NewLimiter(rate.Every(time.Second), failureLogBurst)}
}

func (l *failureLog) add(now time.Time, f delivery.Failure) {
	if !l.limiter.AllowN(now, 1) {
		l.suppressed++
		return
	}
	f.Reason = protocol.WithoutResponse(f.Reason)
	l.listener(f, l.suppressed)
	l.suppressed = 0
}
