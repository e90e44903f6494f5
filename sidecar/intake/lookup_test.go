package intake_test

import (
	"context"
	"errors"
	"testing"
	"time"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/runtime/endpoint"
	jobservice "github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/sidecar/intake"
)

func TestAJobIsFoundWhileItsResultIsKept(t *testing.T) {
	g, ctx := NewWithT(t), t.Context()
	forgetful, err := memory.New(memory.Options{})
	g.Expect(err).NotTo(HaveOccurred())
	t.Cleanup(func() { _ = forgetful.Close() })
	var rights grants
	rights.verbs.Store(&[]string{"get"})
	w := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
		p.Queue, p.CompactEvery, o.Authorizer = forgetful, time.Millisecond, &rights
		p.Config.MaxResultBytes, p.Results = 100, queue.ResultBounds{MaxAge: time.Hour, MaxBytes: 1 << 20}
	})
	w.work(func(context.Context, protocol.Delivery) endpoint.Result {
		return endpoint.Result{Outcome: protocol.Confirmed, Output: &protocol.Output{Body: []byte("secret"), Size: 6}}
	})
	h := w.server.Config.Handler
	for _, key := range []string{"again", "old"} {
		play(t, h, step{"u", "POST jobs Idempotency-Key:" + key + " x", 201, ""})
		w.until("the id is forgotten", func() bool {
			_, err := w.producer.Lookup(ctx, "|u|"+key)
			return errors.Is(err, endpoint.ErrNotFound)
		})
	}
	play(t, h, []step{
		{"u", "GET jobs/old", 200, `"id":"|u|old","sequence":2,"state":"confirmed"`},
		{"tester", "GET jobs/|u|old?wait=confirmed", 200, "!secret"},
		{"tester", "GET jobs/|u|old/result", 403, "!secret"},
		{"u", later + "again x", 201, `"new":true`},
		{"u", "GET jobs/again", 200, `"state":"stored"`},
	}...)
	server := &jobservice.Server{Producer: func() *endpoint.Producer { return w.producer }, Access: jobservice.ByToken(&rights)}
	_, root := serveGRPC(t, server.Register)
	g.Expect(root.Lookup(ctx, "|u|old")).To(HaveField("State", BeEquivalentTo("confirmed")))

	w.producer.SetResultBounds(queue.ResultBounds{MaxAge: time.Nanosecond, MaxBytes: 1 << 20})
	play(t, h, step{"u", "GET jobs/old", 404, ""})
	g.Expect(root.Lookup(ctx, "|u|old")).Error().To(MatchError(workpulling.ErrUnknown))
}

func TestALookUpHasTheType(t *testing.T) {
	var rights grants
	rights.verbs.Store(&[]string{"get"})
	w := newWorld(t, func(_ *endpoint.ProducerOptions, o *intake.Options) { o.Authorizer = &rights })
	play(t, w.server.Config.Handler, []step{
		{"u", event + "typed secret", 201, ""},
		{"u", later + "plain x", 201, ""},
		{"tester", "GET jobs/s|typed", 200, `"type":"t"`},
		{"tester", "GET jobs/s|typed", 200, "!secret"},
		{"u", "GET jobs/plain", 200, `!"type"`},
		{"u", "DELETE jobs/s|typed", 200, ""},
		{"tester", "GET jobs/s|typed", 200, `"type":"t"`},
	}...)
}
