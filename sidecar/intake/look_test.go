package intake_test

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/sidecar/intake"
)

func TestSubmitterFindsAJobByItsOwnKey(t *testing.T) {
	w := newWorld(t, nil)
	long := strings.Repeat("a/", 200)
	w.post(inJSON(""))
	w.post(inJSON(`,"source":"/ä|b","id":"` + long + `"`))
	for _, key := range []string{"k", long, "s|1"} {
		w.send("POST", jobs, "x", "Idempotency-Key", key)
	}
	for _, tc := range []struct{ user, name, query, want string }{
		{"alice", "s|1", "", `"sequence":1`},
		{"bob", "1", "?source=s", `"sequence":1`},
		{"alice", long, "?source=" + url.QueryEscape("/ä|b"), `"sequence":2`},
		{"alice", "k", "", `"id":"|alice|k"`},
		{"alice", long, "", `"sequence":4`},
		{"alice", "s|1", "?by=key", `"sequence":5`},
		{"bob", "k", "", `"status":404`},
		{"alice", "k", "?source=", `"status":400`},
		{"alice", "k", "?by=name", `"status":400`},
	} {
		got := w.send("GET", jobs+"/"+url.PathEscape(tc.name)+tc.query, "", "Authorization", "Bearer user:"+tc.user)
		if !strings.Contains(got.body, tc.want) {
			t.Errorf("%+v: got %s", tc, got.body)
		}
	}
}

func TestLookUpExplainsAFailure(t *testing.T) {
	w := newWorld(t, func(p *endpoint.ProducerOptions, _ *intake.Options) {
		p.Config.BackoffInitial, p.Config.BackoffMax = time.Hour, time.Hour
	})
	w.work(func(context.Context, protocol.Delivery) endpoint.Result {
		return endpoint.Result{Outcome: protocol.Nacked, Reason: "no address"}
	})
	w.send("POST", jobs, "x", "Idempotency-Key", "k")
	var job struct {
		NextTry     time.Time
		LastFailure struct {
			Reason, Worker string
			At             time.Time
		}
	}
	w.until("the job backs off", func() bool {
		w.send("GET", jobs+"/k", "").json(t, &job)
		return !job.NextTry.IsZero()
	})
	if f := job.LastFailure; f.Reason != "no address" || f.Worker == "" || f.At.IsZero() || !job.NextTry.After(f.At) {
		t.Errorf("got %+v", job)
	}
}

func TestDecisionAboutAReissuedSequenceIsRefused(t *testing.T) {
	w := newWorld(t, nil)
	w.work(func(context.Context, protocol.Delivery) endpoint.Result {
		return endpoint.Result{Outcome: protocol.Rejected}
	})
	w.send("POST", jobs+"?wait=confirmed", "x", "Idempotency-Key", "new")
	const letter = "/v1/flows/orders/dead-letters/1?id=%7Calice%7C"
	if got := w.send("DELETE", letter+"old", ""); got.status != http.StatusNotFound {
		t.Errorf("with another id: %d %s", got.status, got.body)
	}
	if got := w.send("DELETE", letter+"new", ""); got.status != http.StatusNoContent {
		t.Errorf("with its id: %d %s", got.status, got.body)
	}
}

func TestWaiterForALostJobIsToldToRepeat(t *testing.T) {
	w := newWorld(t, nil)
	w.queue.inject(faults{lost: true})
	got := w.send("POST", jobs+"?wait=confirmed", "x", "Idempotency-Key", "k")
	if got.status != http.StatusServiceUnavailable || !strings.Contains(got.body, "Repeat the request") {
		t.Errorf("got %d %s", got.status, got.body)
	}
}
