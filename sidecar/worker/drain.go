package worker

import (
	"github.com/workpulling/workpulling/internal/runtime/drainnotice"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
)

// hookWorker is the worker as the preStop hook sees it.
type hookWorker struct {
	*endpoint.Worker
	tracker *drainnotice.Tracker
}

// Status leaves out the time for which the operator has waited for an extended job. The hook would
// subtract it from its timeout, and an eviction would stop the job without warning.
func (w hookWorker) Status() delivery.ConsumerStatus {
	status := w.Worker.Status()
	if status.ExtendedMessageID != "" && !w.tracker.Due() {
		status.DrainingFor = 0
	}
	return status
}
