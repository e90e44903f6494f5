package endpoint

import (
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/time/rate"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
)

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
			line := log
			if f.Type != "" {
				line = log.WithValues("type", f.Type)
			}
			line.Info("job failed", "messageID", f.Ref.MessageID, "attempt", f.Attempt, "worker", f.Worker,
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
	f.FullReason = f.Reason
	f.Reason = protocol.WithoutResponse(f.Reason)
	l.listener(f, l.suppressed)
	l.suppressed = 0
}
