package intake_test

import (
	"context"
	"testing"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	service "github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// scheduled is a scheduler whose schedules answer as their names say.
type scheduled struct{}

func (scheduled) Schedules(endpoint.ProducerStats) []jobjson.Schedule { return nil }

func (scheduled) RunSchedule(_ context.Context, name, request string) (string, error) {
	if name == "bug" {
		panic(name)
	}
	return request, map[string]error{"wrong": protocol.ErrInvalid, "absent": endpoint.ErrNotFound, "busy": &service.Error{Problem: service.NotFinished}}[name]
}

func (d *description) runSchedules(t *testing.T, g *graveyard) {
	options := g.options
	options.Scheduler = scheduled{}
	g.server.Config.Handler = d.watch(t, intake.New(options).Handler())
	g.send("POST", "/v1/flows/orders/schedules/idle/run", "x", lateBody, "true")
	for name, want := range map[string]int{"idle": 202, "wrong": 400, "absent": 404, "busy": 409, "bug": 500} {
		if got := g.send("POST", "/v1/flows/orders/schedules/"+name+"/run", ""); got.status != want {
			t.Errorf("schedule %s: %d %s, want %d", name, got.status, got.body, want)
		}
	}
}
