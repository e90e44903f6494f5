package intake_test

import (
	"context"
	"strings"
	"testing"
	"time"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// Requests for the batch "may". Submissions are to be followed by an id and a payload.
const (
	asMember = " Workpulling-Batch:may Workpulling-Fan-Out:true Workpulling-Cancellations:0 "
	after    = "POST jobs Workpulling-After:may Workpulling-Cancellations:0 Idempotency-Key:"
	stepPath = "jobs/%7Cthen%7Cadmin%7Cmay"
)

// replacing is a request that gives the job with a sequence and an id another payload.
func replacing(job, payload string) string {
	return "POST jobs Content-Type:application/cloudevents+json Workpulling-Replace-Job:" + job +
		` {"specversion":"1.0","source":"s","id":"i","type":"t","datacontenttype":"text/plain","data":"` + payload + `"}`
}

func TestAFinalStepOverHTTP(t *testing.T) {
	play(t, newJobWorld(t, nil).server.Config.Handler, []step{
		{"admin", "GET capabilities", 200, `"fan-out"`},
		{"admin", later + "a Workpulling-Batch:may Workpulling-Fan-Out:true x", 201, ""},
		{"admin", after + "b Workpulling-Delay:1h x", 400, "cannot have the option workpulling-delay"},
		{"admin", after + "b Workpulling-Expires:1h x", 400, "cannot have the option workpulling-expires"},
		{"admin", after + "b Workpulling-Batch:may x", 400, "excludes"},
		{"admin", after + "b Workpulling-Replace:true x", 400, "excludes"},
		{"admin", after + "b Workpulling-Unique:true x", 400, "excludes"},
		{"admin", after + "b Content-Type:application/cloudevents-batch+json []", 400, "one job"},
		{"admin", after + "b Workpulling-Fan-Out:members=-1 x", 400, "members=N"},
		{"admin", "GET batches/may", 200, `"state":"open"`},
		{"admin", "GET batches/may", 200, "!finalStep"},
		{"admin", "POST batches/may/close", 200, `"finalStep":{"state":"missing"}`},

		{"admin", after + "b x", 201, `"id":"|then|admin|may"`},
		{"admin", after + "c x", 200, `"id":"|then|admin|may"`},
		{"admin", after + "c y", 422, "id-reused"},
		{"admin", "GET batches/may", 200, `"state":"closed","total":1`},
		{"admin", "GET batches/may", 200, `"finalStep":{"id":"|then|admin|may","state":"waiting"}`},
		{"admin", "GET " + stepPath, 200, `the jobs of batch \"admin|may\"`},
		{"admin", "GET " + stepPath + "?include=batch", 200, `"batch":"admin|may"`},
		{"admin", "GET jobs?state=held", 200, `"items":[]`},

		{"admin", later + "a" + asMember + "x", 200, ""},
		{"admin", later + "a" + asMember + "y", 422, "id-reused"},
		{"admin", later + "new" + asMember + "x", 409, "batch-sealed"},
		{"admin", later + "new Workpulling-Batch:may x", 409, "batch-sealed"},
		{"admin", later + "new Workpulling-Batch:may Workpulling-Fan-Out:yes x", 400, "without-step"},

		{"admin", "POST batches/may/cancel", 200, `"cancelled":2`},
		{"admin", "GET batches/may", 200, `"finalStep":{"id":"|then|admin|may","state":"cancelled"}`},
		{"admin", after + "b x", 200, `"new":false`},
		{"admin", later + "new" + asMember + "x", 409, "batch-cancelled"},
	}...)
}

func TestABatchSaysWhyItsStepHasNotEnded(t *testing.T) {
	for name, c := range map[string]struct{ header, payload, says string }{
		"a surplus member": {"members=0", "x", "did not repeat 1 of the batch's jobs"},
		"a failed attempt": {"members=1", "fail", `The final step of batch \"may\" has failed`},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
				p.Config.BackoffInitial, p.Config.BackoffMax = time.Hour, time.Hour
				o.Authorizer = users
			})
			w.work(func(_ context.Context, d protocol.Delivery) endpoint.Result {
				if string(d.Job.Payload) == "fail" {
					return endpoint.Result{Outcome: protocol.Nacked, Reason: "no result"}
				}
				return endpoint.Result{Outcome: protocol.Confirmed}
			})
			h := w.server.Config.Handler
			play(t, h, step{"admin", awaits + "a" + asMember + "x", 201, ""}, step{"admin", after + "b Workpulling-Fan-Out:" + c.header + " " + c.payload, 201, ""})
			w.until("the batch says why", func() bool {
				return strings.Contains(play(t, h, step{"admin", "GET batches/may", 200, ""}).Body.String(), c.says)
			})
		})
	}
}

// newHeldStep returns a flow in which the cancelled member "b" holds the step with sequence 3. The
// result of the member "a" is past its retention.
func newHeldStep(t *testing.T) *world {
	t.Helper()
	w := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
		p.Config.MaxResultBytes, p.Results = 1000, queue.ResultBounds{MaxAge: time.Nanosecond, MaxBytes: 2000}
		p.CompactEvery = time.Millisecond
		o.Authorizer = users
	})
	w.work(func(_ context.Context, d protocol.Delivery) endpoint.Result {
		return endpoint.Result{Outcome: protocol.Confirmed, Output: &protocol.Output{Body: d.Job.Payload, Size: int64(len(d.Job.Payload))}}
	})
	play(t, w.server.Config.Handler, []step{
		{"admin", awaits + "a" + asMember + "first", 201, ""},
		{"admin", later + "b" + asMember + "second", 201, ""},
		{"admin", after + "step publish", 201, ""},
		{"admin", "DELETE jobs/b", 200, ""},
	}...)
	w.until("the step is held", func() bool { return w.stats().HeldSteps == 1 })
	return w
}

func TestAHeldStep(t *testing.T) {
	stepEnds := func(state string) step {
		return step{"admin", "GET " + stepPath + "?wait=confirmed", 200, `"state":"` + state + `"`}
	}
	for name, steps := range map[string][]step{
		"is released with others": {{"admin", "POST jobs/retry?sequence=3", 200, "1"}, stepEnds("confirmed")},
		"is cancelled with others": {
			{"admin", "POST jobs/cancel?state=held&type=other", 200, `"cancelled":0`},
			{"admin", "POST jobs/cancel?state=held", 200, `"cancelled":1`},
			stepEnds("cancelled"),
		},
		"starts when the member is corrected": {
			{"admin", replacing("2,|admin|b", "fixed"), 201, ""},
			{"admin", later + "b" + asMember + "second", 200, `"sequence":4`}, // the parent runs again
			stepEnds("confirmed"),
		},
		"still waits when it is replaced": {
			{"admin", replacing("3,|then|admin|may", "edited"), 201, ""},
			{"admin", after + "step publish", 200, `"sequence":4`}, // the parent runs again
			{"admin", "GET batches/may", 200, `"state":"held"`},
			{"admin", replacing("2,|admin|b", "fixed"), 201, ""},
			stepEnds("confirmed"),
		},
		"comes back when it is replaced after a cancel": {
			{"admin", "POST batches/may/cancel", 200, `"cancelled":1`},
			{"admin", replacing("3,|then|admin|may", "again"), 201, ""},
			{"admin", "GET batches/may", 200, `"state":"held"`},
			{"admin", replacing("2,|admin|b", "fixed"), 201, ""},
			stepEnds("confirmed"),
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newHeldStep(t)
			play(t, w.server.Config.Handler, []step{
				{"admin", "GET batches/may", 200, `"state":"held","heldBy":"|admin|b","heldByState":"cancelled"`},
				{"admin", "GET jobs?state=held", 200, `decision, because job \"|admin|b\" was cancelled`},
				{"admin", "GET batches/may/results", 200, `"result":"first"`},
				{"admin", "GET batches/may/results", 200, `"total":2`},
				{"admin", "GET jobs/a/result", 200, "first"},
			}...)
			play(t, w.server.Config.Handler, steps...)
			w.until("no step needs the results", func() bool {
				batch, _ := w.producer.Batches().OldestLink()
				return batch == "" && w.stats().Results.Results == 0
			})
			play(t, w.server.Config.Handler, step{"admin", "GET jobs/a/result", 410, "result-expired"})
		})
	}
}

func TestAHeldStepKeepsOnlyItsOwnResultsAndWarnsOfTheirLimit(t *testing.T) {
	g, w := NewWithT(t), newHeldStep(t)
	g.Expect(w.stats().ResultsAtRisk).To(BeEmpty())
	for _, id := range []string{"x", "y"} {
		play(t, w.server.Config.Handler, []step{
			{"admin", awaits + id + " " + strings.Repeat("x", 900-queue.ResultOverhead), 201, ""},
			{"admin", "GET jobs/" + id + "/result", 410, "result-expired"},
		}...)
	}
	g.Eventually(w.stats).Should(HaveField("Results.Results", int64(1)))
	play(t, w.server.Config.Handler, step{"admin", "GET jobs/a/result", 200, "first"})
	w.producer.SetResultBounds(queue.ResultBounds{MaxAge: time.Nanosecond, MaxBytes: 600})
	g.Eventually(w.stats).Should(HaveField("ResultsAtRisk", "admin|may"))
	g.Expect(w.stats().EvictedResults).To(BeZero())
	w.producer.SetResultBounds(queue.ResultBounds{MaxAge: time.Nanosecond, MaxBytes: 500})
	g.Eventually(w.stats).Should(HaveField("EvictedResultsTotal", uint64(1)))
}

func TestAGoClientFansOutThroughAStandby(t *testing.T) {
	g, a := NewWithT(t), newAPIs(t, true)
	a.grants.verbs.Store(&[]string{transport.VerbCreate})
	task := workpulling.NewTask[int, int]("square", nil)
	then, err := task.Job(0)
	g.Expect(err).NotTo(HaveOccurred())
	batch, err := task.Batch(t.Context(), a.root, []int{1, 1}, workpulling.BatchOptions{Then: then})
	g.Expect(err).NotTo(HaveOccurred())
	g.Expect(batch.State).NotTo(Equal(workpulling.BatchOpen))
	g.Expect(batch.Total).To(BeEquivalentTo(2))
}
