package intake_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// replace is the start of a submission, to be followed by an id and a payload.
const replace = "POST jobs Workpulling-Replace:true Idempotency-Key:"

func TestReplaceOverHTTP(t *testing.T) {
	w := newJobWorld(t, nil)
	h := w.server.Config.Handler
	play(t, h, []step{
		{"admin", "GET capabilities", 200, `"replace"`},
		{"admin", "POST jobs Workpulling-Replace:yes x", 400, "true or false"},
		{"admin", replace + "unknown Workpulling-Delay:1h x", 201, `"new":true`},

		{"admin", later + "waits old", 201, ""},
		{"admin", later + "waits new", 422, ""},
		{"admin", replace + "waits Workpulling-Delay:2h new", 201, `"new":true`},
		{"admin", "GET jobs/waits/payload", 200, "new"},
		{"admin", later + "waits new", 200, `"new":false`}, // the header is no part of the job
		{"admin", "GET jobs?state=scheduled", 200, `!"sequence":2,`},

		{"admin", "DELETE jobs/waits", 200, ""},
		{"admin", replace + "waits again", 201, `"new":true`},
		{"admin", "GET jobs/waits/result?wait=confirmed", 200, "again"},
		{"admin", replace + "waits again", 200, `"state":"confirmed"`},
		{"admin", replace + "waits other", 422, "not replaced"},

		{"admin", awaits + "dead secret\xff", 409, ""},
		{"admin", replace + "dead corrected", 201, `"new":true`},
		{"admin", "GET jobs/dead/result?wait=confirmed", 200, "corrected"},
		{"admin", "GET dead-letters", 200, `"items":[]`},

		{"admin", "POST jobs Idempotency-Key:runs hang", 201, ""},
	}...)
	w.until("the job runs", func() bool {
		job, err := w.producer.Inspect(t.Context(), "|admin|runs")
		return err == nil && job.Phase == "running"
	})
	play(t, h, step{"admin", replace + "runs other", 422, "a worker holds the job of this id, so"}, step{"admin", replace + "runs hang", 200, `"new":false`})
}

func TestASuccessIsNotReplacedWhileItsResultIsKept(t *testing.T) {
	forgetful, err := memory.New(memory.Options{})
	NewWithT(t).Expect(err).NotTo(HaveOccurred())
	t.Cleanup(func() { _ = forgetful.Close() })
	w := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
		p.Queue, p.CompactEvery, o.Authorizer = forgetful, time.Millisecond, &grants{}
		p.Config.MaxResultBytes, p.Results = 100, queue.ResultBounds{MaxAge: time.Hour, MaxBytes: 1 << 20}
	})
	w.work(func(context.Context, protocol.Delivery) endpoint.Result {
		return endpoint.Result{Outcome: protocol.Confirmed, Output: &protocol.Output{Body: []byte("first"), Size: 5}}
	})
	play(t, w.server.Config.Handler, step{"u", "POST jobs Idempotency-Key:old x", 201, ""})
	w.until("the id is forgotten", func() bool {
		_, err := w.producer.Lookup(t.Context(), "|u|old")
		return errors.Is(err, endpoint.ErrNotFound)
	})
	play(t, w.server.Config.Handler,
		step{"u", replace + "old x", 200, `"sequence":1,"state":"confirmed","new":false,"contentUnchecked":true`}, step{"u", "GET jobs/old/result", 200, "first"})
}

func TestComparingStoresNothing(t *testing.T) {
	w := newWorld(t, func(_ *endpoint.ProducerOptions, o *intake.Options) { o.Authorizer = &grants{} })
	w.work(func(context.Context, protocol.Delivery) endpoint.Result {
		return endpoint.Result{Outcome: protocol.Confirmed}
	})
	const compare = "POST jobs Workpulling-Compare:true Idempotency-Key:"
	play(t, w.server.Config.Handler,
		step{"u", "POST jobs?wait=confirmed Idempotency-Key:done x", 201, ""},
		step{"u", "POST jobs Workpulling-Delay:1h Idempotency-Key:waits x", 201, ""},
		step{"u", compare + "done x", 200, `"sequence":1,"state":"confirmed"`},
		step{"u", compare + "done y", 422, "has succeeded with other content"},
		step{"u", replace + "done y", 422, "has succeeded with other content"},
		step{"u", compare + "waits y", 200, `"sequence":2`},
		step{"u", compare + "new y", 200, `"new":false`},
		step{"u", "POST jobs Idempotency-Key:new z", 201, `"sequence":3`})
}

func TestOnlyTheOwnerHasItsOwnBatch(t *testing.T) {
	w := newWorld(t, func(_ *endpoint.ProducerOptions, o *intake.Options) { o.Authorizer = &grants{} })
	play(t, w.server.Config.Handler,
		step{"u", "POST jobs Workpulling-Batch:may Idempotency-Key:a x", 201, ""},
		step{"u", "GET batches/may?own=true", 200, `"id":"u|may"`},
		step{"admin", "GET batches/may", 200, `"id":"u|may"`},
		step{"admin", "GET batches/may?own=true", 404, "no-such-batch"})
}

func TestReplacingAnotherCallersJobNeedsTheRightToRemoveIt(t *testing.T) {
	for name, throughStandby := range map[string]bool{"directly": false, "through a standby": true} {
		t.Run(name, func(t *testing.T) {
			g, ctx, a := NewWithT(t), t.Context(), newAPIs(t, throughStandby)
			all := []string{"create", "get", "cancel", "delete", "update", "browse", "run"}
			for id, verb := range map[string]string{"|u|one": "cancel", "|u|drop": "delete"} {
				job := workpulling.Job{ID: id, Payload: []byte("new"), Options: workpulling.JobOptions{Delay: time.Hour, Key: "d"}}
				for _, missing := range []string{"create", verb} {
					a.grants.verbs.Store(new(slices.DeleteFunc(slices.Clone(all), func(v string) bool { return v == missing })))
					g.Expect(a.root.Replace(ctx, job)).Error().To(MatchError(workpulling.ErrForbidden), "%s without %s", id, missing)
				}
				a.grants.verbs.Store(&[]string{"create", verb})
				g.Expect(a.root.Replace(ctx, job)).To(HaveField("Verdict", workpulling.Stored))

				a.grants.verbs.Store(&[]string{"create"}) // the job is now the caller's own
				job.Payload = []byte("newer")
				g.Expect(a.root.Replace(ctx, job)).To(HaveField("Verdict", workpulling.Stored))
			}
			a.grants.verbs.Store(&all)
			g.Expect(a.root.Replace(ctx, workpulling.Job{ID: "|u|done", Payload: []byte("other")})).Error().To(MatchError(workpulling.ErrConflict))
		})
	}
}

func TestReplacingByIDNeedsThatJobAndTheRightToRemoveIt(t *testing.T) {
	rights := &grants{}
	w := newWorld(t, func(_ *endpoint.ProducerOptions, o *intake.Options) { o.Authorizer = rights })
	h := w.server.Config.Handler
	byID := func(job string) string {
		return "POST jobs Content-Type:application/cloudevents+json Workpulling-Replace-Job:" + job +
			` {"specversion":"1.0","source":"s","id":"i","type":"mail","data":"new"}`
	}
	rights.verbs.Store(&[]string{"create"})
	payload := play(t, h, []step{
		{"admin", later + "a old", 201, `"sequence":1`},
		{"tester", byID("1,%7Cadmin%7Ca"), 403, "not the caller's own"},
		{"admin", byID("2,|admin|a"), 409, "look the job up"},
		{"admin", byID("1,|admin|b"), 409, "look the job up"},
		{"admin", byID("0,|admin|b"), 400, "sequence"},
		{"admin", later + "a Workpulling-Replace-Job:1,|admin|a new", 400, "Content-Type"},
		{"admin", byID("1,%7Cadmin%7Ca"), 201, `"id":"|admin|a"`},
		{"admin", byID("1,|admin|a"), 409, "look the job up"},
		{"admin", "GET jobs/a/payload", 200, "new"},
	}...)
	NewWithT(t).Expect([]string{payload.Header().Get("Ce-Type"), payload.Header().Get("Ce-Id")}).To(Equal([]string{"mail", ""}))
}

func TestAReplacementKeepsItsPlaceInAStrictKey(t *testing.T) {
	g, a := NewWithT(t), newAPIs(t, false)
	h := a.server.Config.Handler
	play(t, h, []step{
		{"u", replace + "redrive Workpulling-Key:r Workpulling-Delay:1h corrected", 201, ""},
		{"u", "GET jobs/behind-r", 200, `"state":"stored"`},
		{"u", "GET jobs?state=running", 200, `{"items":[]}`},
		{"u", "POST jobs/redrive/run", 204, ""},
		{"u", "GET jobs/behind-r?wait=confirmed", 200, `"state":"confirmed"`},
	}...)

	a.grants.verbs.Store(&[]string{"create"})
	for _, payload := range []string{"first", "second"} {
		job := client.Submission{ID: "mine", Payload: []byte(payload), Delay: time.Hour}
		g.Expect(a.flow.Submit(t.Context(), slices.Values([]client.Submission{job}), client.SubmitOptions{Replace: true, Source: "s"})).
			To(HaveField("New", 1))
	}
}

func TestEachOfSeveralConcurrentReplacementsIsStored(t *testing.T) {
	g, a := NewWithT(t), newAPIs(t, false)
	a.grants.verbs.Store(&[]string{"create", "cancel", "browse"})
	var group sync.WaitGroup
	for n := range 4 {
		group.Go(func() {
			play(t, a.http, step{"", fmt.Sprint(replace, "contested Workpulling-Delay:1h http-", n), 201, `"new":true`})
		})
		group.Go(func() {
			job := workpulling.Job{ID: "|tester|contested", Payload: fmt.Append(nil, "grpc-", n), Options: workpulling.JobOptions{Delay: time.Hour}}
			if receipt, err := a.root.Replace(t.Context(), job); err != nil || receipt.Verdict != workpulling.Stored {
				t.Errorf("replacing over gRPC: got %v, %v", receipt, err)
			}
		})
	}
	group.Wait()
	g.Expect(a.flow.Jobs(t.Context(), client.JobFilter{IDPrefix: "|tester|"}, 0, 0)).To(HaveField("Items", HaveLen(1)))
}
