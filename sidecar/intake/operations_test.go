package intake_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/onsi/gomega"
	"google.golang.org/grpc"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/runtime/endpoint"
	jobservice "github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// grants gives the token "tester" the verbs that were last stored, and any other token every verb.
type grants struct {
	transporttest.Tokens
	verbs atomic.Pointer[[]string]
}

func (g *grants) AuthenticateSubmitter(ctx context.Context, token, verb string) (transport.Submitter, error) {
	if token != "tester" {
		return transport.Submitter{Subject: token}, nil
	}
	return roles{token: *g.verbs.Load()}.AuthenticateSubmitter(ctx, token, verb)
}

// apis reach one producer as "tester".
type apis struct {
	*world
	grants grants
	active transport.Peer
	http   http.Handler
	grpc   jobservice.Client
	root   *workpulling.Client
	flow   *client.Flow
}

// newAPIs stores the jobs that the operations act on. The first two are dead letters that block a key.
func newAPIs(t *testing.T, throughStandby bool) *apis {
	a := &apis{}
	a.world = newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
		p.Config.MaxResultBytes, p.Results = 100, queue.ResultBounds{MaxAge: time.Hour, MaxBytes: 1 << 20}
		p.Config.StrictKeys, o.Authorizer = true, &a.grants
	})
	var fixed atomic.Bool
	a.work(func(context.Context, protocol.Delivery) endpoint.Result {
		result := endpoint.Result{Outcome: protocol.Confirmed}
		result.Output = &protocol.Output{Body: []byte("answer\xff"), Size: 7}
		if !fixed.Load() {
			result.Outcome, result.Reason = protocol.Rejected, "broken"
		}
		return result
	})
	handler := a.server.Config.Handler
	play(t, handler, step{"u", awaits + "redrive Workpulling-Key:r" + inMay + "x", 409, ""}, step{"u", awaits + "drop Workpulling-Key:d x", 409, ""})
	fixed.Store(true)
	play(t, handler, []step{
		{"u", "POST jobs Idempotency-Key:behind-r Workpulling-Key:r x", 201, ""},
		{"u", "POST jobs Idempotency-Key:behind-d Workpulling-Key:d x", 201, ""},
		{"u", awaits + "done x", 201, ""},
		{"u", later + "one invoice", 201, ""},
		{"u", later + "many Workpulling-Key:tenant" + inMay + "x", 201, ""},
		{"u", later + "run x", 201, ""},
	}...)
	a.http = asUser("tester", handler)
	a.flow = serveSocket(t, a.http)
	server := &jobservice.Server{Producer: func() *endpoint.Producer { return a.producer }, Access: jobservice.ByToken(&a.grants)}
	a.active, a.root = serveGRPC(t, server.Register)
	peer := a.active
	if throughStandby {
		relayed := a.active
		relayed.Token = nil
		peer, a.root = serveGRPC(t, standbyOf(relayed).Register)
	}
	a.grpc = jobservice.Dial(peer, jobservice.RetryLimits{})
	t.Cleanup(a.grpc.Close)
	return a
}

func standbyOf(active transport.Peer) *jobservice.Server {
	return &jobservice.Server{Producer: func() *endpoint.Producer { return nil }, Active: func() transport.Peer { return active }}
}

func serveGRPC(t *testing.T, register func(grpc.ServiceRegistrar)) (transport.Peer, *workpulling.Client) {
	g, authority := NewWithT(t), transporttest.NewAuthority(t)
	certificate, err := transport.NewCertificate(authority.Issue(t, "flow"))
	g.Expect(err).NotTo(HaveOccurred())
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	g.Expect(err).NotTo(HaveOccurred())
	server := transport.NewServer(transport.ServerTLS(certificate))
	register(server)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	peer := transport.Peer{
		Address: listener.Addr().String(), TLS: transport.ClientTLS(authority.CAFile(), "flow"),
		Token: func(context.Context) (string, error) { return "tester", nil },
	}
	root, err := workpulling.Dial(workpulling.Flow{Address: peer.Address, ServerName: "flow"},
		workpulling.ClientOptions{Identity: workpulling.Identity{CAFile: authority.CAFile(), Token: peer.Token}})
	g.Expect(err).NotTo(HaveOccurred())
	t.Cleanup(func() { _ = root.Close() })
	return peer, root
}

// serveSocket serves handler where package client expects a standalone run.
func serveSocket(t *testing.T, handler http.Handler) *client.Flow {
	g := NewWithT(t)
	dir, err := os.MkdirTemp("", "wp") //nolint:usetesting // the path of a socket must be short
	g.Expect(err).NotTo(HaveOccurred())
	g.Expect(os.Mkdir(filepath.Join(dir, "run"), 0o700)).To(Succeed())
	listener, err := net.Listen("unix", filepath.Join(dir, "run", "intake.sock"))
	g.Expect(err).NotTo(HaveOccurred())
	server, c := &http.Server{Handler: handler}, client.ForDataDirectory(dir)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() {
		c.Close()
		g.Expect(errors.Join(server.Close(), os.RemoveAll(dir))).To(Succeed())
	})
	return c.Flow("orders")
}

type call func() (any, error)

var errHTTPForbidden = errors.New("status 403")

func (a *apis) request(method, path string) call {
	return func() (any, error) {
		answer := httptest.NewRecorder()
		a.http.ServeHTTP(answer, httptest.NewRequest(method, "/v1/flows/orders/"+path, http.NoBody))
		switch {
		case answer.Code == http.StatusForbidden:
			return nil, errHTTPForbidden
		case answer.Code/100 != 2:
			return nil, errors.New(answer.Body.String())
		}
		return answer.Body, nil
	}
}

func items[T any](page []T, _ int64, err error) (any, error) { return page, err }

// jobOperation is one operation in each API.
type jobOperation struct {
	name, verb string
	// shows is a part of the answer. Afterwards, each job in ends reaches its state.
	shows string
	ends  map[string]string
	// calls use HTTP, gRPC, the root package and package client.
	calls [4]call
}

func jobOperations(ctx context.Context, a *apis) []jobOperation {
	return []jobOperation{
		{"look up", "get", "scheduled", nil, [...]call{
			a.request("GET", "jobs/|u|one"),
			func() (any, error) { return a.grpc.GetJob(ctx, &pb.GetJobRequest{MessageId: "|u|one"}) },
			func() (any, error) { return a.root.Lookup(ctx, "|u|one") },
			func() (any, error) { return a.flow.Job(ctx, "|u|one") },
		}},
		{"list jobs", "browse", "blocked", nil, [...]call{
			a.request("GET", "jobs"),
			func() (any, error) { return a.grpc.ListJobs(ctx, &pb.ListJobsRequest{}) },
			func() (any, error) { return items(a.root.ListJobs(ctx, workpulling.JobFilter{})) },
			func() (any, error) { return a.flow.Jobs(ctx, client.JobFilter{}, 0, 0) },
		}},
		{"list keys", "browse", "tenant", nil, [...]call{
			a.request("GET", "keys"),
			func() (any, error) { return a.grpc.ListKeys(ctx, &pb.ListKeysRequest{}) },
			func() (any, error) { return a.root.ListKeys(ctx, 0) },
			func() (any, error) { return a.flow.Keys(ctx, 0) },
		}},
		{"read a payload", "read-payload", "invoice", nil, [...]call{
			a.request("GET", "jobs/|u|one/payload"),
			func() (any, error) { return a.grpc.GetPayload(ctx, &pb.GetPayloadRequest{MessageId: "|u|one"}) },
			func() (any, error) { return a.root.ReadJob(ctx, "|u|one") },
			func() (any, error) { return a.flow.Payload(ctx, "|u|one") },
		}},
		{"read a result", "read-result", "answer", nil, [...]call{
			a.request("GET", "jobs/|u|done/result"),
			func() (any, error) { return a.grpc.GetResult(ctx, &pb.GetResultRequest{MessageId: "|u|done"}) },
			func() (any, error) { return a.root.Result(ctx, "|u|done") },
			func() (any, error) { return a.flow.Result(ctx, "|u|done") },
		}},
		{"erase", "erase", "", map[string]string{"done": "confirmed"}, [...]call{
			a.request("POST", "jobs/|u|done/erase"),
			func() (any, error) { return a.grpc.EraseJob(ctx, &pb.EraseJobRequest{MessageId: "|u|done"}) },
			func() (any, error) { return nil, a.root.Erase(ctx, "|u|done", "") },
			func() (any, error) { return nil, a.flow.Erase(ctx, "|u|done", "") },
		}},
		{"cancel", "cancel", "", map[string]string{"one": "cancelled"}, [...]call{
			a.request("DELETE", "jobs/|u|one"),
			func() (any, error) { return a.grpc.CancelJob(ctx, &pb.CancelJobRequest{MessageId: "|u|one"}) },
			func() (any, error) { return a.root.Cancel(ctx, "|u|one", "") },
			func() (any, error) { return a.flow.Cancel(ctx, "|u|one", "") },
		}},
		{"cancel many", "cancel", "", map[string]string{"many": "cancelled"}, [...]call{
			a.request("POST", "jobs/cancel?key=tenant"),
			func() (any, error) {
				return a.grpc.CancelMatchingJobs(ctx, &pb.CancelMatchingJobsRequest{Filter: &pb.JobFilter{Key: "tenant"}})
			},
			func() (any, error) { return a.root.CancelJobs(ctx, workpulling.JobFilter{Key: "tenant"}, "") },
			func() (any, error) { return a.flow.CancelJobs(ctx, client.JobFilter{Key: "tenant"}, "") },
		}},
		{"run now", "run", "", map[string]string{"run": "confirmed"}, [...]call{
			a.request("POST", "jobs/|u|run/run"),
			func() (any, error) { return a.grpc.RunJob(ctx, &pb.RunJobRequest{MessageId: "|u|run"}) },
			func() (any, error) { return nil, a.root.RunNow(ctx, "|u|run", "") },
			func() (any, error) { return nil, a.flow.RunNow(ctx, "|u|run", "") },
		}},
		{"list dead letters", "list", "|u|drop", nil, [...]call{
			a.request("GET", "dead-letters?after=1&limit=1"),
			func() (any, error) { return a.grpc.ListDeadLetters(ctx, &pb.ListDeadLettersRequest{}) },
			func() (any, error) { return items(a.root.ListDeadLetters(ctx, 1, 1)) },
			func() (any, error) { return a.flow.DeadLetters(ctx, client.DeadLetterFilter{}, 1, 1) },
		}},
		{"redrive", "update", "", map[string]string{"redrive": "confirmed", "behind-r": "confirmed"}, [...]call{
			a.request("POST", "dead-letters/1/redrive"),
			func() (any, error) {
				return a.grpc.RedriveDeadLetter(ctx, &pb.DeadLetterRequest{MessageId: "|u|redrive"})
			},
			func() (any, error) { return nil, a.root.Redrive(ctx, "|u|redrive", "") },
			func() (any, error) { return a.flow.Redrive(ctx, client.DeadLetterFilter{IDPrefix: "|u|redrive"}, "") },
		}},
		{"drop", "delete", "", map[string]string{"drop": "dropped", "behind-d": "confirmed"}, [...]call{
			a.request("DELETE", "dead-letters/2"),
			func() (any, error) { return a.grpc.DropDeadLetter(ctx, &pb.DeadLetterRequest{MessageId: "|u|drop"}) },
			func() (any, error) { return nil, a.root.Drop(ctx, "|u|drop", "") },
			func() (any, error) { return a.flow.Drop(ctx, client.DeadLetterFilter{IDPrefix: "|u|drop"}, "") },
		}},
	}
}

func TestEveryAPIHasTheSameOperationsAndRights(t *testing.T) { checkOperations(t, jobOperations) }

// checkOperations checks that each operation is refused with all verbs but its own, and succeeds with
// that verb alone.
func checkOperations(t *testing.T, operations func(context.Context, *apis) []jobOperation) {
	t.Helper()
	for name, api := range map[string]struct {
		call           int
		forbidden      error
		throughStandby bool
	}{
		"HTTP":                           {0, errHTTPForbidden, false},
		"gRPC":                           {1, jobservice.ErrRefused, false},
		"root package":                   {2, workpulling.ErrForbidden, false},
		"root package through a standby": {2, workpulling.ErrForbidden, true},
		"package client":                 {3, client.ErrForbidden, false},
	} {
		t.Run(name, func(t *testing.T) {
			g, a := NewWithT(t), newAPIs(t, api.throughStandby)
			for _, op := range operations(t.Context(), a) {
				others := slices.DeleteFunc(transport.Verbs(), func(verb string) bool { return verb == op.verb })
				a.grants.verbs.Store(&others)
				_, err := op.calls[api.call]()
				g.Expect(err).To(MatchError(api.forbidden), op.name)

				a.grants.verbs.Store(&[]string{op.verb})
				answer, err := op.calls[api.call]()
				g.Expect(fmt.Sprintf("%s", answer), err).To(ContainSubstring(op.shows), op.name)
				for id, want := range op.ends {
					a.until(id+" is "+want, func() bool {
						state, _ := a.producer.Lookup(t.Context(), "|u|"+id)
						return state.Status == want
					})
				}
			}
		})
	}
}

func TestAReplacementCannotOmitItsStrictKey(t *testing.T) {
	const replace = "POST jobs Workpulling-Replace:true Idempotency-Key:redrive "
	play(t, newAPIs(t, false).server.Config.Handler, []step{
		{"u", replace + "y", 400, `the key \"r\"`},
		{"u", replace + "Workpulling-Key:r y", 201, ""},
	}...)
}

func TestDeadLetterErrorsOverGRPC(t *testing.T) {
	g, a, ctx := NewWithT(t), newAPIs(t, false), t.Context()
	a.grants.verbs.Store(new(transport.Verbs()))
	g.Expect(a.root.Drop(ctx, "|u|one", "")).To(MatchError(workpulling.ErrUnknown), "a stored job")
	for _, text := range []string{"", "\xff", strings.Repeat("x", 20<<20)} {
		g.Expect(a.root.Drop(ctx, text, "")).To(MatchError(workpulling.ErrInvalid), "as the id")
		g.Expect(a.root.Drop(ctx, "unknown", text)).To(MatchError(workpulling.ErrUnknown), "as the reason")
	}

	// This standby relays under its own token, as for the app in its pod.
	_, tokenless := serveGRPC(t, standbyOf(a.active).Register)
	_, older := serveGRPC(t, func(r grpc.ServiceRegistrar) { pb.RegisterJobsServer(r, pb.UnimplementedJobsServer{}) })
	for c, want := range map[*workpulling.Client]OmegaMatcher{
		tokenless: And(MatchError(workpulling.ErrForbidden), MatchError(ContainSubstring("needs a token"))),
		older:     MatchError(workpulling.ErrUnsupported),
	} {
		_, _, err := c.ListDeadLetters(ctx, 0, 0)
		g.Expect([]error{err, c.Redrive(ctx, "|u|drop", ""), c.Drop(ctx, "|u|drop", "")}).To(HaveEach(want))
	}
}

func TestRefusalsToErase(t *testing.T) {
	g, a, ctx := NewWithT(t), newAPIs(t, false), t.Context()
	a.grants.verbs.Store(new(access.Admin.Verbs()))
	g.Expect(a.flow.Erase(ctx, "|u|done", "")).To(MatchError(MatchRegexp("grant the verb erase.*--service-account")))

	a.grants.verbs.Store(&[]string{transport.VerbErase})
	g.Expect(a.root.Erase(ctx, "|u|one", "")).To(MatchError(workpulling.ErrNotFinished))
	g.Expect(a.root.Erase(ctx, "|u|drop", "")).To(And(BeAssignableToTypeOf(&workpulling.DeadLetterError{}), MatchError(Not(ContainSubstring("broken")))))
	g.Expect(a.root.Erase(ctx, "unknown", "")).To(MatchError(workpulling.ErrUnknown))
}

func TestClientKeepsBinaryOutput(t *testing.T) {
	g, a := NewWithT(t), newAPIs(t, false)
	a.grants.verbs.Store(new(transport.Verbs()))
	g.Expect(a.flow.Job(t.Context(), "|u|drop")).To(HaveField("History", ConsistOf(HaveField("Output.Base64", "YW5zd2Vy/w=="))))
}

func TestLookUpReadsTheQueueOnce(t *testing.T) {
	w := newWorld(t, nil)
	w.send("POST", jobs, "x", "Idempotency-Key", "k")
	w.queue.reads.Store(0)
	play(t, w.server.Config.Handler, step{"user:alice", "GET jobs/|alice|k", 200, `"state":"stored"`})
	if reads := w.queue.reads.Load(); reads != 1 {
		t.Errorf("a look-up read the queue %d times", reads)
	}
}

func TestAStandbyAnswersEachJobOfABulkRequest(t *testing.T) {
	w := newWorld(t, nil)
	w.options.Producer = func() (*endpoint.Producer, error) { return nil, endpoint.ErrUnavailable }
	events := []string{eventLine("1", "x"), "{}", eventLine("2", "x")}
	for want, lacksMemory := range map[string]bool{"did not answer": false, "too little memory": true} {
		w.options.LacksMemory = func(context.Context) bool { return lacksMemory }
		w.server.Config.Handler = intake.New(w.options).Handler()
		batch := w.send("POST", jobs, "["+strings.Join(events, ",")+"]", "Content-Type", "application/cloudevents-batch+json")
		stream := w.send("POST", jobs, strings.Join(events, "\n"), "Content-Type", ndjson)
		for status, got := range map[int]reply{207: batch, 200: stream} {
			refusals := strings.Count(got.body, want)
			if got.status != status || refusals != 2 || !strings.Contains(got.body, `"status":400`) {
				t.Errorf("%d %s; want %d with a 400, and two refusals that say %q", got.status, got.body, status, want)
			}
		}
	}
}
