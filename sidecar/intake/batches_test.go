package intake_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/queue/queuetest"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/sidecar/intake"
)

const inMay = " Workpulling-Batch:may "

func TestBatchOperations(t *testing.T) {
	operateBatches(t, func(h http.Handler) http.Handler { return h })
}

// operateBatches gets every answer of the operations on batches from handlers that wrap has wrapped.
func operateBatches(t *testing.T, wrap func(http.Handler) http.Handler) {
	t.Helper()
	play(t, wrap(newJobWorld(t, nil).server.Config.Handler), []step{
		{"alice", awaits + "done" + inMay + "text", 201, ""},
		{"alice", awaits + "binary" + inMay + "\xfe", 201, ""},
		{"alice", awaits + "dead" + inMay + "secret\xff", 409, ""},
		{"alice", awaits + "large" + inMay + "more-than-ten-bytes", 201, ""},
		{"alice", later + "waits Workpulling-Key:k" + inMay + "x", 201, ""},
		{"alice", later + "other" + inMay + "x", 201, ""},
		{"alice", later + "outside x", 201, ""},
		{"alice", later + "waits Workpulling-Key:k Workpulling-Batch:june x", 200, `"new":false`},
		{"alice", "GET batches/june", 404, "no-such-batch"},
		{"alice", later + "bad Workpulling-Batch:a%7Cb x", 400, "no |"},
		{"alice", later + "bad Workpulling-Batch:%20 x", 400, "blank"},
		{"alice", "GET jobs/bad", 404, ""},

		{"alice", "GET batches/may", 200, `"id":"alice|may","name":"may","state":"open","total":6,"counts":{"stored":2,"confirmed":3,"deadLettered":1,`},
		{"alice", "GET batches/may/results?limit=2", 200,
			`"result":"text"},{"position":2,"id":"|alice|binary","state":"confirmed","contentType":"text/html","resultBase64":"/g=="}],"next":2,"total":6}`},
		{"alice", "GET batches/may/results?after=2&limit=2", 200, `"reason":"broken"},{"position":4,"id":"|alice|large","state":"confirmed","error":"the job succeeded, but`},
		{"alice", "GET batches/may/results?after=4&limit=2", 200, "!next"},
		{"admin", "GET batches/may/jobs?state=scheduled&key=k", 200, `"id":"|alice|waits"`},
		{"admin", "GET batches/may/jobs?state=scheduled&key=k", 200, "!other"},
		{"admin", "GET batches/may/jobs?id=|alice|o", 200, "!outside"},

		// Another account needs the verbs that the jobs need, and the id to change anything.
		{"blind", "GET batches/may", 404, ""},
		{"blind", "GET batches/alice|may", 403, ""},
		{"blind", "GET batches/alice|none", 403, ""},
		{"bob", "GET batches/may", 200, `"alice|may"`},
		{"bob", "GET batches/may/results", 404, ""},
		{"bob", "GET batches/alice|may/results", 403, ""},
		{"bob", "POST batches/alice|may/cancel", 403, ""},
		{"bob", "POST batches/alice|may/close", 403, ""},
		{"alice", "POST batches/may/redrive", 403, ""},
		{"admin", "POST batches/may/cancel", 404, "full id"},
		{"bob", later + "own" + inMay + "x", 201, ""},
		{"bob", "GET batches/may", 200, `"bob|may"`},
		{"admin", "GET batches/may", 409, "ambiguous-batch"},
		{"admin", "GET batches/may/jobs", 409, ""},
		{"admin", "GET batches/may/results", 409, ""},
		{"admin", "GET batches?limit=1", 200, `"id":"bob|may"`},

		// A job that another account has replaced stays in the batch, but is that account's.
		{"alice", event + "shared" + inMay + "x", 201, ""},
		{"admin", event + "shared Workpulling-Replace:true y", 201, ""},
		{"admin", event + "shared Workpulling-Replace:true Workpulling-Batch:fixes z", 201, ""},
		{"admin", "POST batches/fixes/close", 200, `"id":"alice|may","name":"may","state":"open"`},
		{"alice", "POST batches/may/cancel?key=k", 200, `{"cancelled":1,"requested":0}`},
		{"alice", "POST batches/may/cancel", 200, `{"cancelled":1,"requested":0}`},
		{"alice", "GET jobs/outside", 200, `"stored"`},
		{"alice", "POST batches/may/close", 200, `"state":"closed"`},
		{"admin", "POST jobs/s|shared/run", 204, ""},
		{"admin", "GET jobs/s|shared?wait=confirmed", 200, `"confirmed"`},
		{"admin", "GET jobs/s|shared?wait=succeeded", 200, `"confirmed"`},
		{"alice", "GET batches/may/results?after=6", 200, `"error":"the job is another account's`},
		{"reader", "GET batches/alice|may/results?after=6", 200, `"result":"z"`},
		{"alice", "GET batches/may", 200, `"state":"complete"`},
		{"admin", "POST batches/alice|may/redrive", 200, `{"done":1,"gone":0}`},

		// Cancelling the whole batch stops those who began before.
		{"alice", later + "late Workpulling-Cancellations:0" + inMay + "x", 409, "batch-cancelled"},
		{"alice", "GET batches/may", 200, `"cancellations":1`},
		{"alice", event + "file Workpulling-Cancellations:1 Ce-Workpullingfile:scans/a.pdf" + inMay + "x", 201, ""},
		{"alice", event + "file" + inMay + "x", 200, `"new":false`},
		{"alice", "GET batches/may/results?after=7", 200, `"file":"scans/a.pdf"`},
		{"alice", "GET batches/may", 200, `"resumable":true`},
		{"alice", later + "bad Workpulling-Cancellations:-1" + inMay + "x", 400, "one number"},

		// Only on request is a batch without jobs created.
		{"alice", "POST batches/none/close", 404, ""},
		{"admin", "POST batches/alice|none/close?create=true", 404, ""},
		{"alice", "POST batches/none/close?create=yes", 400, ""},
		{"alice", "POST batches/none/close?create=true", 200, `"state":"complete","total":0`},
		{"alice", "GET batches/none/results", 200, `"items":[]`},

		{"admin", "GET batches?other=1", 400, ""},
		{"admin", "GET batches/a|b|c", 400, ""},
		{"admin", "POST batches/a|b|c/close", 400, ""},
		{"admin", "GET batches/bob|may/jobs?state=done", 400, ""},
		{"admin", "GET batches/bob|may/results?limit=0", 400, ""},
		{"admin", "POST batches/bob|may/cancel?state=confirmed", 400, ""},
		{"admin", "POST batches/bob|may/redrive?key=k", 400, ""},
	}...)
}

func TestEveryAPIHasTheSameBatchOperationsAndRights(t *testing.T) {
	const id = "u|may"
	checkOperations(t, func(ctx context.Context, a *apis) []jobOperation {
		results := func() (any, error) {
			var all []workpulling.BatchResult
			for result, err := range a.root.BatchResults(ctx, id) {
				if err != nil {
					return nil, err
				}
				all = append(all, result)
			}
			return all, nil
		}
		return []jobOperation{
			{"list batches", "browse", id, nil, [...]call{
				a.request("GET", "batches"),
				func() (any, error) { return a.grpc.ListBatches(ctx, &pb.ListBatchesRequest{}) },
				func() (any, error) { return items(a.root.ListBatches(ctx, 0, 0)) },
				func() (any, error) { return a.flow.Batches(ctx, 0, 0) },
			}},
			{"describe", "get", "open", nil, [...]call{
				a.request("GET", "batches/"+id),
				func() (any, error) { return a.grpc.GetBatch(ctx, &pb.BatchRequest{Batch: id}) },
				func() (any, error) { return a.root.LookupBatch(ctx, id) },
				func() (any, error) { return a.flow.Batch(ctx, id) },
			}},
			{"list its jobs", "browse", "|u|many", nil, [...]call{
				a.request("GET", "batches/"+id+"/jobs"),
				func() (any, error) { return a.grpc.ListBatchJobs(ctx, &pb.BatchJobsRequest{Batch: id}) },
				func() (any, error) { return items(a.root.ListJobs(ctx, workpulling.JobFilter{Batch: id})) },
				func() (any, error) { return a.flow.Jobs(ctx, client.JobFilter{Batch: id}, 0, 0) },
			}},
			{"read its results", "read-result", "dead-lettered", nil, [...]call{
				a.request("GET", "batches/"+id+"/results"),
				func() (any, error) { return a.grpc.ListBatchResults(ctx, &pb.ListBatchResultsRequest{Batch: id}) },
				results,
				func() (any, error) { return a.flow.BatchResults(ctx, id, 0, 0) },
			}},
			{"close", "cancel", "closed", nil, [...]call{
				a.request("POST", "batches/"+id+"/close"),
				func() (any, error) { return a.grpc.CloseBatch(ctx, &pb.BatchRequest{Batch: id}) },
				func() (any, error) { return a.root.CloseBatch(ctx, id) },
				func() (any, error) { return a.flow.CloseBatch(ctx, id) },
			}},
			{"cancel", "cancel", "", map[string]string{"many": "cancelled", "one": "stored"}, [...]call{
				a.request("POST", "batches/"+id+"/cancel"),
				func() (any, error) { return a.grpc.CancelBatch(ctx, &pb.BatchJobsRequest{Batch: id}) },
				func() (any, error) { return a.root.CancelJobs(ctx, workpulling.JobFilter{Batch: id}, "") },
				func() (any, error) { return a.flow.CancelJobs(ctx, client.JobFilter{Batch: id}, "") },
			}},
			{"redrive", "update", "", map[string]string{"redrive": "confirmed", "drop": "dead-lettered"}, [...]call{
				a.request("POST", "batches/"+id+"/redrive"),
				func() (any, error) { return a.grpc.RedriveBatch(ctx, &pb.RedriveBatchRequest{Batch: id}) },
				func() (any, error) { return a.root.RedriveBatch(ctx, id, "") },
				func() (any, error) { return a.flow.RedriveBatch(ctx, id, "") },
			}},
		}
	})
}

func TestOnlyOwnJobsJoinABatchOverGRPC(t *testing.T) {
	g, a, ctx := NewWithT(t), newAPIs(t, false), t.Context()
	a.grants.verbs.Store(&[]string{transport.VerbCreate})
	own, err := a.root.Replace(ctx, workpulling.Job{ID: "own", Payload: []byte("x"), Options: workpulling.JobOptions{Delay: time.Hour}})
	g.Expect(err).NotTo(HaveOccurred())
	foreign := workpulling.Receipt{ID: "|u|one", Sequence: 6}
	g.Expect(a.root.AddToBatch(ctx, "mine", own, own, foreign, workpulling.Receipt{ID: "none", Sequence: 1})).To(Succeed())
	g.Expect(a.root.CloseBatch(ctx, "mine")).To(And(HaveField("Total", int64(1)), HaveField("State", workpulling.BatchClosed)))
	g.Expect(a.root.AddToBatch(ctx, "a|b", own)).To(MatchError(workpulling.ErrInvalid))
	_, err = a.root.LookupBatch(ctx, "none")
	g.Expect(err).To(MatchError(workpulling.ErrUnknownBatch))
}

// A stream that waits for room, and a redrive of several pages, keep the order and complete the batch once.
func TestLargeBatchThroughASmallBacklog(t *testing.T) {
	testkit.Long(t)
	const rows = 2500
	g, ctx := NewWithT(t), t.Context()
	w := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
		p.Config.BacklogJobs, p.CreditWait, o.Authorizer = 50, time.Millisecond, users
	})
	w.producer.Batches().SetCallbacks(true)
	var fixed atomic.Bool
	w.work(func(context.Context, protocol.Delivery) endpoint.Result {
		if fixed.Load() {
			return endpoint.Result{Outcome: protocol.Confirmed}
		}
		return endpoint.Result{Outcome: protocol.Rejected}
	})
	flow := serveSocket(t, asUser("admin", w.server.Config.Handler))
	var jobs []client.Submission
	var want, got []string
	for i := range rows {
		jobs, want = append(jobs, client.Submission{ID: fmt.Sprint(i), Payload: []byte("x")}), append(want, fmt.Sprint("local|", i))
	}
	g.Expect(flow.Submit(ctx, slices.Values(jobs), client.SubmitOptions{Batch: "März/%"})).To(HaveField("New", rows))
	g.Expect(flow.CloseBatch(ctx, "März/%")).To(HaveField("Total", int64(rows)))
	completes := func(counts client.BatchCounts, callbacks int) {
		g.Eventually(flow.Batch, time.Minute).WithArguments(ctx, "März/%").Should(And(HaveField("State", "complete"), HaveField("Counts", counts)))
		pending, _, err := w.producer.ListCallbacks(ctx, 0, 10)
		g.Expect(pending, err).To(HaveLen(callbacks))
	}
	completes(client.BatchCounts{DeadLettered: rows}, 1)
	fixed.Store(true)
	g.Expect(flow.RedriveBatch(ctx, "März/%", "")).To(Equal(rows))
	completes(client.BatchCounts{Confirmed: rows}, 2)
	for after := int64(0); len(got) == 0 || after > 0; {
		page, err := flow.BatchResults(ctx, "März/%", after, 1000)
		g.Expect(page.Items, err).To(HaveEach(HaveField("Error", ContainSubstring("keeps no results"))))
		for _, result := range page.Items {
			got = append(got, result.ID)
		}
		after = page.Next
	}
	g.Expect(strings.Join(got, " ")).To(Equal(strings.Join(want, " ")))
}

func asUser(user string, handler http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Authorization", "Bearer "+user)
		handler.ServeHTTP(w, r)
	})
}

// fullForMetadata has no room for the records of batches whose keys start with full.
type fullForMetadata struct {
	*memory.Queue
	full atomic.Pointer[string]
}

func (q *fullForMetadata) WriteMetadata(ctx context.Context, epoch queue.Epoch, changes []queue.Metadata, callbacks []queue.Callback) error {
	if full := q.full.Load(); full != nil && slices.ContainsFunc(changes, func(m queue.Metadata) bool { return strings.HasPrefix(m.Key, *full) }) {
		return queue.ErrFull
	}
	return q.Queue.WriteMetadata(ctx, epoch, changes, callbacks)
}

func TestAJobIsAnsweredOnlyOnceItIsInItsBatch(t *testing.T) {
	q := &fullForMetadata{}
	h := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
		q.Queue, p.Queue, o.Authorizer = p.Queue.(*faultyQueue).Queue, q, users
	}).server.Config.Handler
	q.full.Store(new("m/")) // the members
	play(t, h, step{"alice", later + "a" + inMay + "x", 503, "joins its batch as soon as"})
	q.full.Store(nil)
	play(t, h, step{"alice", "GET batches/may", 200, `"total":1`})
	q.full.Store(new(""))
	play(t, h, []step{
		{"alice", later + "a" + inMay + "x", 200, `"new":false`},
		{"alice", later + "b" + inMay + "x", 503, "queue-full"},
		{"alice", "GET jobs/b", 404, ""},
		{"alice", "POST batches/may/cancel", 200, `"cancelled":1`},
	}...)
}

// slowStores holds each write of new jobs until release is closed.
type slowStores struct {
	queue.FeatureQueue // hides that a Memory queue never blocks; otherwise the request's goroutine would write
	began, release     chan struct{}
}

func (q *slowStores) Apply(ctx context.Context, epoch queue.Epoch, write queue.Batch) (queue.Result, error) {
	if len(write.Stores) > 0 {
		q.began <- struct{}{}
		<-q.release
	}
	return q.FeatureQueue.Apply(ctx, epoch, write)
}

func TestCancellingABatchCoversTheJobsOfAnAbandonedRequest(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	q := &slowStores{began: make(chan struct{}, 1), release: make(chan struct{})}
	h := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
		q.FeatureQueue, p.Queue, o.Authorizer = p.Queue.(*faultyQueue).Queue, q, users
	}).server.Config.Handler
	ctx, interrupt := context.WithCancel(t.Context())
	go func() {
		<-q.began
		interrupt()
	}()
	interrupted := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { h.ServeHTTP(w, r.WithContext(ctx)) })
	play(t, interrupted, step{"alice", later + "a" + inMay + "x", 503, ""})
	play(t, h, step{"alice", "GET batches/may", 404, ""}) // after waiting for the job in vain
	close(q.release)
	play(t, h, step{"alice", "POST batches/may/cancel", 200, `"cancelled":1`})
}

// The first job is stored at once, and can run. The second one keeps the request waiting for room.
func TestABatchIsFoundOnceOneOfItsJobsIs(t *testing.T) {
	for _, reader := range []string{"alice", "admin"} {
		t.Run(reader, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
				p.Config.BacklogJobs, p.CreditWait, o.Authorizer = 1, 500*time.Millisecond, users
			})
			h := w.server.Config.Handler
			const events = `[{"specversion":"1.0","source":"s","type":"t","id":"a"},{"specversion":"1.0","source":"s","type":"t","id":"b"}]`
			var submitting sync.WaitGroup
			defer submitting.Wait()
			submitting.Go(func() {
				play(t, h, step{"alice", "POST jobs Content-Type:application/cloudevents-batch+json" + inMay + events, 207, ""})
			})
			NewWithT(t).Eventually(func() bool {
				_, err := w.producer.Lookup(t.Context(), "s|a")
				return err == nil
			}, testkit.Timeout).Should(BeTrue())
			play(t, h, step{reader, "GET batches/may", 200, `"total":1`})
		})
	}
}

func TestAQueueWithoutBatchesRefusesThem(t *testing.T) {
	h := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
		p.Queue, o.Authorizer = queuetest.WithoutCapabilities(p.Queue), users
	}).server.Config.Handler
	play(t, h, []step{
		{"alice", "GET capabilities", 200, "!batches"},
		{"alice", "POST jobs Idempotency-Key:a" + inMay + "x", 501, "cannot keep batches"},
		{"alice", "GET jobs/a", 404, ""},
	}...)
	g, flow := NewWithT(t), serveSocket(t, asUser("alice", h))
	g.Expect(flow.Submit(t.Context(), slices.Values([]client.Submission{{ID: "a"}}), client.SubmitOptions{Batch: "may"})).Error().To(MatchError(client.ErrUnsupported))
}

func TestABatchRemembersASuccessAndItsContentAfterTheWindow(t *testing.T) {
	w := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
		p.Queue.(*faultyQueue).SetDeduplicationWindow(0)
		p.CompactEvery, o.Authorizer = time.Millisecond, users
	})
	w.work(func(context.Context, protocol.Delivery) endpoint.Result {
		return endpoint.Result{Outcome: protocol.Confirmed}
	})
	const submit = "POST jobs Workpulling-Replace:true Idempotency-Key:a" + inMay
	h := w.server.Config.Handler
	play(t, h, step{"alice", submit + "x", 201, ""})
	w.until("the id is forgotten", func() bool {
		_, err := w.producer.Lookup(t.Context(), "|alice|a")
		return err != nil
	})
	play(t, h, []step{
		{"alice", submit + "x", 200, "!contentUnchecked"},
		{"alice", later + "a Workpulling-Resume:true" + inMay + "x", 200, `"state":"confirmed"`},
		{"alice", submit + "edited", 422, "has succeeded"},
		{"alice", "GET batches/may", 200, `"total":1,"counts":{"stored":0,"confirmed":1`},
	}...)
}

func TestBatchStatusShowsACallerOnlyWhatItMayKnow(t *testing.T) {
	w := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) { p.Config.StrictKeys, o.Authorizer = true, users })
	w.work(func(context.Context, protocol.Delivery) endpoint.Result {
		return endpoint.Result{Outcome: protocol.Rejected, Reason: "broken"}
	})
	play(t, w.server.Config.Handler, []step{
		{"bob", awaits + "dead Workpulling-Key:acme x", 409, ""},
		{"alice", "POST jobs Idempotency-Key:next Workpulling-Key:acme" + inMay + "x", 201, ""},
		{"alice", "GET batches/may", 200, `"blocked":"Job \"|alice|next\" waits behind a dead letter of its key \"acme\".`},
		{"admin", "GET batches", 200, "acme"},
		{"bob", "GET batches/may", 200, `"blocked":"A job waits behind a dead letter of its key.`},
		{"alice", "GET jobs/|alice|next?include=batch", 200, `"batch":"alice|may"`},
		{"alice", "GET jobs/|alice|next", 200, "!may"},
		{"bob", "GET jobs/|alice|next?include=batch", 200, "!may"},
		{"alice", "GET batches/may?include=results", 200, "!results"},
		{"admin", "GET jobs?state=retrying", 200, `"items":[]`},
	}...)
}
