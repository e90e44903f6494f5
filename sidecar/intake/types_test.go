package intake_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/sidecar/intake"
)

const asMail = " Workpulling-Type:mail"

func TestJobsAreSelectedByTypeAndTime(t *testing.T) {
	g, ctx, a := NewWithT(t), t.Context(), newAPIs(t, true)
	verbs := transport.Verbs()
	a.grants.verbs.Store(&verbs)
	h := a.server.Config.Handler
	play(t, h, []step{
		{"u", awaits + "sent" + asMail + " x", 201, ""},
		{"u", later + "m1" + asMail + inMay + "x", 201, ""},
		{"u", later + "m2" + asMail + " x", 201, ""},
		{"u", later + "c Workpulling-Type:card x", 201, ""},
		{"u", "GET jobs?type=mail&state=confirmed", 200, `"durationSeconds"`},
		{"u", "GET jobs?type=mail&state=succeeded", 200, `"durationSeconds"`},
		{"u", "GET jobs?type=dev.workpulling.job", 200, `!"type"`},
		{"u", "GET jobs?since=yesterday", 400, "RFC 3339"},
		{"u", "POST jobs/cancel?type=", 400, ""},
		{"u", "POST jobs/cancel?type=mail&all=true", 400, ""},
	}...)
	past, future := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	for filter, want := range map[client.JobFilter]int{
		{Type: "mail"}: 3, {Type: "mail", Since: past}: 3, {Since: future}: 0, {Type: "mai"}: 0,
		{Batch: "u|may", Type: "mail", Since: past}: 1, {Batch: "u|may", Type: "dev.workpulling.job"}: 2, {Batch: "u|may", Since: future}: 0,
	} {
		g.Expect(a.flow.Jobs(ctx, filter, 0, 0)).To(HaveField("Items", HaveLen(want)), "%+v", filter)
		g.Expect(a.root.ListJobs(ctx, workpulling.JobFilter{Type: filter.Type, Since: filter.Since, Batch: filter.Batch})).To(HaveLen(want), "%+v", filter)
	}
	g.Expect(a.root.Lookup(ctx, "|u|sent")).To(And(HaveField("Type", "mail"), HaveField("Worker", Not(BeEmpty())), HaveField("EndedAt", Not(BeZero()))))
	asIn08 := &pb.CancelMatchingJobsRequest{PrefixFilter: &pb.JobFilter{State: "v2:stored", Type: "mail", IdPrefix: "none"}}
	g.Expect(a.grpc.CancelMatchingJobs(ctx, asIn08)).To(HaveField("Cancelled", BeZero()))
	g.Expect(a.root.CancelJobs(ctx, workpulling.JobFilter{Batch: "u|may", Type: "mail"}, "")).To(HaveField("Cancelled", 1))
	g.Expect(a.root.CancelJobs(ctx, workpulling.JobFilter{Type: "mail"}, "")).To(HaveField("Cancelled", 1))
	g.Expect(a.flow.CancelJobs(ctx, client.JobFilter{Type: "card"}, "")).To(HaveField("Cancelled", 1))
}

func TestABatchHasTheSummariesOfForgottenJobs(t *testing.T) {
	forgetful, err := memory.New(memory.Options{})
	NewWithT(t).Expect(err).NotTo(HaveOccurred())
	t.Cleanup(func() { _ = forgetful.Close() })
	w := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
		p.Queue, p.CompactEvery, o.Authorizer = forgetful, time.Millisecond, users
		p.Config.MaxResultBytes, p.Results = 100, queue.ResultBounds{MaxAge: time.Hour, MaxBytes: 1 << 20}
	})
	h := w.server.Config.Handler
	play(t, h, step{"admin", "POST jobs Idempotency-Key:k" + asMail + inMay + "x", 201, ""})
	w.work(func(context.Context, protocol.Delivery) endpoint.Result {
		return endpoint.Result{Outcome: protocol.Confirmed, Output: &protocol.Output{Body: []byte("x"), Size: 1}}
	})
	w.until("the forgotten job is listed by its type", func() bool {
		_, err := w.producer.Lookup(t.Context(), "|admin|k")
		list := play(t, h, step{"admin", "GET batches/may/jobs?type=mail&since=2000-01-01T00:00:00Z", 200, ""})
		return errors.Is(err, endpoint.ErrNotFound) && strings.Contains(list.Body.String(), "endedAt")
	})
	play(t, h, []step{
		{"admin", "GET jobs", 200, "storedAt"},
		{"admin", "GET jobs/k", 200, "endedAt"},
		{"admin", "GET jobs/k", 200, "!storedAt"},
	}...)
}

func TestDeadLettersAreSelectedByType(t *testing.T) {
	g, ctx, w := NewWithT(t), t.Context(), newJobWorld(t, nil)
	h := w.server.Config.Handler
	for _, job := range []string{"a" + asMail, "b" + asMail, "c Workpulling-Type:card", "d"} {
		play(t, h, step{"admin", awaits + job + " secret\xff", 409, ""})
	}
	play(t, h, []step{
		{"admin", "GET dead-letters/1", 200, `"type":"mail"`},
		{"admin", "GET dead-letters?type=card", 200, "!mail"},
		{"admin", "POST dead-letters/drop?type=mail&reason=other&all=false", 200, ""},
		{"admin", "POST dead-letters/drop?type=&reason=broken", 400, ""},
		{"admin", "POST dead-letters/drop?type=mail&all=true", 400, ""},
		{"admin", "POST dead-letters/drop?all=false", 400, ""},
	}...)

	flow := serveSocket(t, asUser("admin", h))
	g.Expect(flow.DeadLetterBreakdowns(ctx, client.DeadLetterFilter{})).To(ConsistOf(
		HaveField("Types", map[string]int{"mail": 2, "card": 1, "dev.workpulling.job": 1})))
	g.Expect(flow.Drop(ctx, client.DeadLetterFilter{Type: "dev.workpulling.job", Reason: "broken"}, "")).To(Equal(1))
	g.Expect(flow.Drop(ctx, client.DeadLetterFilter{Type: "card", Group: "broken"}, "")).To(Equal(1))
	g.Expect(flow.Redrive(ctx, client.DeadLetterFilter{Type: "mail"}, "")).To(Equal(2))
}
