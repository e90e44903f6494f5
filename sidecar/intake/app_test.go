package intake_test

import (
	"context"
	"errors"
	"sync"
	"testing"

	. "github.com/onsi/gomega"
	"google.golang.org/grpc"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/runtime/endpoint"
	jobservice "github.com/workpulling/workpulling/runtime/jobs"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
)

func TestTheAccountsOfAnAppShareIDsAndJobs(t *testing.T) {
	const unique = "POST jobs Workpulling-Unique:name=n Workpulling-Delay:1h Idempotency-Key:"
	play(t, newJobWorld(t, nil).server.Config.Handler, []step{
		{"shop", later + "charge x", 201, `"id":"charge"`},
		{"tasks", later + "charge x", 200, `"id":"charge"`},
		{"tasks", later + "charge y", 422, "id-reused"},
		{"tasks", replace + "charge Workpulling-Delay:1h y", 201, `"id":"charge"`},
		{"tasks", "GET jobs/charge?by=key", 200, `"id":"charge"`},
		{"shop", "DELETE jobs/charge", 200, "cancelled"},
		{"shop", awaits + "sum 42", 201, ""},
		{"tasks", "GET jobs/sum/result", 200, "42"},
		{"shop", unique + "first x", 201, ""},
		{"tasks", unique + "second y", 200, `"id":"first"`},
		{"shop", later + "member Workpulling-Batch:may x", 201, ""},
		{"tasks", later + "other Workpulling-Batch:may x", 201, ""},
		{"tasks", "GET batches/may?own=true", 200, `"id":"%app|may"`},
		{"shop", "POST batches/may/close", 200, `"total":2`},
		{"tasks", "POST batches/%25app%7Cmay/cancel", 200, `"cancelled":2`},
	}...)
}

func TestATenantStaysApartFromTheApp(t *testing.T) {
	play(t, newJobWorld(t, nil).server.Config.Handler, []step{
		{"shop", later + "a x", 201, ""},
		{"shop", awaits + "sum 42", 201, ""},
		{"alice", "DELETE jobs/a", 403, ""},
		{"alice", "GET jobs/sum/result", 403, ""},
		{"alice", later + "a y", 201, `"id":"|alice|a"`},
		{"alice", "GET jobs/a", 200, `"id":"|alice|a"`},
		{"shop", "GET jobs/a", 200, `"id":"a"`},
		{"shop", "DELETE jobs/%7Calice%7Ca", 403, ""},
		{"shop", later + "|alice|b x", 201, `"id":"|sha256|`},
		{"tasks", "GET jobs/%7Calice%7Cb", 200, `"id":"|sha256|`},
		{"alice", later + "b y", 201, `"id":"|alice|b"`},
		{"alice", later + "c Workpulling-Scope:flow x", 403, "may not browse"},
		{"shop", later + "c y", 201, ""},
	}...)
}

func TestAnAccountKeepsItsJobsAndBatchesWhenItJoinsTheApp(t *testing.T) {
	play(t, newJobWorld(t, nil).server.Config.Handler, []step{
		{"shop-before", later + "a x", 201, `"id":"|shop|a"`},
		{"shop-before", awaits + "sum 42", 201, ""},
		{"shop-before", later + "member Workpulling-Batch:may x", 201, ""},

		{"shop", later + "a x", 200, `"id":"|shop|a"`},
		{"shop", awaits + "sum 42", 200, `"id":"|shop|sum"`},
		{"shop", "GET jobs/sum/result", 200, "42"},
		{"shop", later + "a Workpulling-Batch:june x", 200, ""},
		{"tasks", "GET batches/june?own=true", 200, `"total":1`},
		{"shop", replace + "a Workpulling-Delay:1h y", 201, `"id":"|shop|a"`},
		{"shop", "DELETE jobs/a", 200, `"id":"|shop|a"`},
		{"shop", later + "other Workpulling-Batch:may x", 201, `"id":"other"`},
		{"shop", "GET batches/may?own=true", 200, `"total":2`},
		{"shop", "POST jobs Workpulling-After:may Workpulling-Fan-Out:members=2 Idempotency-Key:step x", 201, `"id":"|then|shop|may"`},
		{"shop", "POST batches/shop%7Cmay/cancel", 200, `"cancelled":3`},
	}...)
}

func TestTheAppCountsATaskAndRetriesItsOwnJobs(t *testing.T) {
	const charge = " Workpulling-Type:charge secret\xff"
	w := newJobWorld(t, nil)
	h := w.server.Config.Handler
	play(t, h, []step{
		{"shop", later + "reminder Workpulling-Type:remind x", 201, ""},
		{"shop", "GET counts?type=charge", 200, `"deadLetters":0`},
		{"shop", awaits + "own" + charge, 409, ""},
		{"alice", awaits + "foreign" + charge, 409, ""},
		{"shop", awaits + "untyped secret\xff", 409, ""},
		{"tasks", "GET counts?type=charge", 200, `{"scheduled":0,"blocked":0,"runnable":0,"running":0,"deadLetters":2}`},
		{"tasks", "GET counts?type=remind", 200, `{"scheduled":1,"blocked":0,"runnable":0,"running":0,"deadLetters":0}`},
		{"tasks", "GET counts?type=dev.workpulling.job", 200, `"deadLetters":1`},
		{"alice", "GET counts?type=charge", 403, "browse"},

		{"tasks", "POST jobs/%7Calice%7Cforeign/retry", 403, "update"},
		{"alice", "POST jobs/own/retry", 403, "update"},
		{"tasks", "POST jobs/reminder/retry", 204, ""},
		{"tasks", "GET jobs/reminder", 200, `"phase":"scheduled"`},
		{"tasks", "POST jobs/own/retry", 204, ""},
		{"admin", "GET audit", 200, `"action":"redrive"`},
		{"tasks", "GET jobs/own/result?wait", 409, "dead-lettered"},
		{"admin", "DELETE dead-letters/3", 204, ""},
		{"tasks", "GET counts?type=charge", 200, `"deadLetters":1`},
	}...)
}

func TestGoCountsRetriesAndCancelsABatch(t *testing.T) {
	g, a, ctx := NewWithT(t), newAPIs(t, true), t.Context()
	a.grants.verbs.Store(new(transport.Verbs()))
	g.Expect(a.root.Counts(ctx, "")).To(Equal(workpulling.JobCounts{Scheduled: 3, Blocked: 2, DeadLetters: 2}))
	g.Expect(a.root.Counts(ctx, "other")).To(BeZero())

	g.Expect(a.root.Retry(ctx, "|u|drop", "")).To(Succeed())
	g.Expect(a.root.WaitResult(ctx, "|u|behind-d")).Error().NotTo(HaveOccurred())
	g.Expect(a.root.Retry(ctx, "|u|drop", "")).To(MatchError(workpulling.ErrFinished))

	g.Expect(a.root.CancelBatch(ctx, "", "")).To(MatchError(workpulling.ErrInvalid))
	g.Expect(a.root.CancelBatch(ctx, "u|may", "")).To(Succeed())
	g.Expect(a.root.Counts(ctx, "dev.workpulling.job")).To(Equal(workpulling.JobCounts{Scheduled: 2, Blocked: 1, DeadLetters: 1}))
}

func TestAPersonCanUseTheIDsOfTheApp(t *testing.T) {
	const typed = " Workpulling-Type:t Content-Type:text/plain x"
	play(t, newJobWorld(t, nil).server.Config.Handler, []step{
		{"person", later + "a Workpulling-Scope:flow x", 201, `"id":"a"`},
		{"shop", later + "a x", 200, `"id":"a"`},
		{"shop", later + "b" + typed, 201, ""},
		{"person", event + "b Workpulling-Scope:flow Content-Type:text/plain x", 200, `"id":"b"`},
		{"person", "DELETE jobs/b", 403, ""},
		{"alice", "DELETE jobs/a", 403, ""},
		{"person", "DELETE jobs/a", 200, ""},
		{"person", awaits + "sum Workpulling-Scope:flow 42", 201, ""},
		{"person", "GET jobs/sum/result", 200, "42"},
		{"shop", "GET jobs/sum/result", 200, "42"},
		{"person", later + "reminder Workpulling-Scope:flow x", 201, ""},
		{"tasks", "DELETE jobs/reminder", 200, "cancelled"},
		{"person", later + "c Workpulling-Scope:all x", 400, "can only be flow"},
	}...)
}

func TestNoCallerOccupiesAnotherOwnersIDOverGRPC(t *testing.T) {
	w, bob := newJobWorld(t, nil), transport.Submitter{Subject: "bob"}
	server := &jobservice.Server{Producer: func() *endpoint.Producer { return w.producer }, Access: jobservice.AsAdministrator(bob)}
	_, root := serveGRPC(t, func(r grpc.ServiceRegistrar) {
		pb.RegisterWorkPullingServer(r, w.producer.LocalService(bob))
		server.Register(r)
	})
	var running sync.WaitGroup
	running.Go(func() { _ = root.Run(t.Context()) })
	t.Cleanup(running.Wait)
	for way, submit := range map[string]func(context.Context, workpulling.Job) (workpulling.Receipt, error){
		"stream": root.Submit, "replace": root.Replace,
		"unique": func(ctx context.Context, job workpulling.Job) (workpulling.Receipt, error) {
			job.Options.Unique = true
			return root.Submit(ctx, job)
		},
	} {
		for prefix, want := range map[string]error{
			"": nil, "|bob|": nil, "next/|alice|": nil,
			"|alice|": workpulling.ErrInvalid, "|%app|": workpulling.ErrInvalid, "|sha256|": workpulling.ErrInvalid, "|then|alice|": workpulling.ErrInvalid,
		} {
			id := prefix + way
			if _, err := submit(t.Context(), workpulling.Job{ID: id, Payload: []byte(id)}); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", id, err, want)
			}
		}
		play(t, w.server.Config.Handler, step{"alice", later + way + " x", 201, ""})
	}
}
