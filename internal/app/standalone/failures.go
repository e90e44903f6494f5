package standalone

import (
	"cmp"
	"fmt"

	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/runtime/delivery"
)

// jobFailed shows a failed attempt, whatever the log level is.
func (s *Screen) jobFailed(flow string, f delivery.Failure, suppressed int) {
	if s.Live { // any other output is a log, which must not quote payloads
		f.Reason = jobtext.Failure(f.FullReason)
	}
	text := fmt.Sprintf("%s: job %s failed on %s, attempt %d: %s", flow, f.Ref.MessageID, cmp.Or(f.Worker, "the producer"), f.Attempt, f.Reason)
	if f.Type != "" {
		text += " (task " + f.Type + ")"
	}
	if f.DeadLettered {
		text += "; it is now a dead letter"
	}
	if suppressed > 0 {
		text += fmt.Sprintf(" (%d earlier failures not shown)", suppressed)
	}
	s.warn("%s", textenc.Printable(text))
}
