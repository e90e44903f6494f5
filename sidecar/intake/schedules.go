package intake

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Scheduler describes a flow's schedules, and runs one on request.
type Scheduler interface {
	Schedules(endpoint.ProducerStats) []jobjson.Schedule
	RunSchedule(ctx context.Context, name, request string) (id string, err error)
}

func (i *Intake) runSchedule(w http.ResponseWriter, r *http.Request, by jobs.Caller) error {
	if i.options.Scheduler == nil {
		return kindUnsupported.problem()
	}
	reason, err := reasonOf(w, r)
	if err != nil {
		return err
	}
	extendDeadline(w, i.options.StoreTimeout)
	name := r.PathValue("schedule")
	id, err := i.options.Scheduler.RunSchedule(r.Context(), name, cmp.Or(r.URL.Query().Get("request"), rand.Text()))
	if errors.Is(err, endpoint.ErrNotFound) {
		return kindNoSchedule.because(fmt.Sprintf("The flow has no schedule %.64q. %s", name, kindNoSchedule.Help))
	} else if err != nil {
		return err
	}
	i.options.Log.Info("A schedule was run on request", "by", by.Subject, "reason", protocol.ClipReason(reason), "messageID", id)
	writeJSON(w, http.StatusAccepted, typeJSON, jobjson.ScheduleRun{ID: id})
	return nil
}

var kindNoSchedule = kind(http.StatusNotFound, "no-such-schedule", "No such schedule",
	"The flow's status lists its schedules. A new one can take a minute to reach the producer.")
