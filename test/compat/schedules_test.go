//go:build compat

package compat

import (
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"testing"
	"time"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/producer/jobjson"
)

// Neither schedule is due during a test. A reader that loses their state reports another next time.
const dailySchedules = `results: {retentionSeconds: 3600}
  schedules:
    - {name: finished, everySeconds: 86400, type: report, payload: finished}
    - {name: waiting, everySeconds: 86400, type: sweep, payload: waiting}`

func (r *run) schedules() []jobjson.Schedule {
	var status struct{ Schedules []jobjson.Schedule }
	must(r.t, json.Unmarshal(r.call(http.MethodGet, "status", nil, ""), &status))
	return status.Schedules
}

// trigger returns the id of a schedule's job. Later calls are repeats of the first.
func (r *run) trigger(schedule string) string {
	return r.job(http.MethodPost, "schedules/"+schedule+"/run?request=once", nil, "").ID
}

func (r *run) awaitLastStates(finished, waiting string) {
	r.t.Helper()
	gomega.NewWithT(r.t).Eventually(r.schedules, time.Minute, 50*time.Millisecond).Should(gomega.HaveExactElements(
		gomega.HaveField("LastState", finished), gomega.HaveField("LastState", waiting)))
}

// summary holds the fields that a finished job has only while its summary is readable.
type summary struct {
	Type, Worker       string
	StartedAt, EndedAt time.Time
}

func (r *run) summary(id string) (s summary) {
	must(r.t, json.Unmarshal(r.call(http.MethodGet, "jobs/"+url.PathEscape(id), nil, ""), &s))
	return s
}

func TestSummariesAndSchedulesSurviveUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	if !released.hasSchedules() {
		t.Skip("this release has neither summaries nor schedules")
	}
	forEachHandover(t, func(t *testing.T, h handover) {
		g, flow := gomega.NewWithT(t), install(t, h.kind)
		flow.spec = dailySchedules
		r := flow.start(t, h.writer, 1)
		r.awaitLastStates("", "")
		finished := r.trigger("finished")
		r.awaitLastStates("confirmed", "")
		wantSummary := r.summary(finished)
		g.Expect(wantSummary).To(gomega.And(gomega.HaveField("Type", "report"), gomega.HaveField("Worker", "orders-0")))
		r.stop(os.Interrupt) // 7f32ab11 may lose the latest summaries in a kill

		r = flow.start(t, h.writer, 0)
		r.awaitLastStates("confirmed", "")
		waiting := r.trigger("waiting")
		r.awaitLastStates("confirmed", "stored")
		wantSchedules := r.schedules()
		r.stop(os.Kill)

		flow = h.transfer(t, flow)
		r = flow.start(t, h.reader, 0)
		r.awaitLastStates("confirmed", "stored")
		g.Expect(r.schedules()).To(gomega.BeComparableTo(wantSchedules))
		g.Expect(r.summary(finished)).To(gomega.BeComparableTo(wantSummary))
		g.Expect(r.trigger("waiting")).To(gomega.Equal(waiting))
		r.stop(os.Interrupt)

		// A reader that took the schedule for an edited one would have cancelled its job.
		r = flow.start(t, h.reader, 1)
		defer r.stop(os.Interrupt)
		r.awaitLastStates("confirmed", "confirmed")
		g.Expect(contentsOf(t, flow.export(t, h.reader)).Records).To(gomega.HaveLen(2))
	})
}
