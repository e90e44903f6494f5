package client

import (
	"context"
	"crypto/rand"
	"net/http"

	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

// RunSchedule adds a run to one of the flow's spec.schedules, and returns the id of its job. It returns
// ErrConflict if the schedule has an unfinished job, or the flow is suspended. reason goes into the
// producer's log.
func (f *Flow) RunSchedule(ctx context.Context, name, reason string) (string, error) {
	if name == "" {
		return "", errorf(ErrInvalid, "the name of a schedule cannot be empty")
	}
	run, err := fetch[jobjson.ScheduleRun](ctx, f, request{
		role: access.Admin, method: http.MethodPost, path: "schedules/" + pathSegment(name) + "/run", reason: &reason,
		query: queryOf("request", rand.Text()[:12]), // so that a repeat after a lost answer adds no job
	})
	return run.ID, err
}
