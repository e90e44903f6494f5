package intake_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/onsi/gomega"
	"google.golang.org/grpc"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	jobservice "github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// wayIn submits the job "s|"+id, and returns "new", "known" or the name of the problem.
type wayIn func(id, data string, replace bool) string

const textEvent = `{"specversion":"1.0","source":"s","type":"t","id":%q,"data":%q}`

var problemName = regexp.MustCompile(regexp.QuoteMeta(intake.ProblemBase) + `([a-z-]+)`)

func overHTTP(contentType, format string) func(*testing.T, *world) wayIn {
	return func(_ *testing.T, w *world) wayIn {
		return func(id, data string, replace bool) string {
			got := w.send("POST", jobs, fmt.Sprintf(format, id, data), "Content-Type", contentType, "Workpulling-Replace", strconv.FormatBool(replace))
			switch problem := problemName.FindStringSubmatch(got.body); {
			case problem != nil:
				return problem[1]
			case strings.Contains(got.body, `"new":true`):
				return "new"
			case strings.Contains(got.body, `"new":false`):
				return "known"
			}
			return got.body
		}
	}
}

// overGRPC submits as a Go client does: on a stream, and replacements by a call.
func overGRPC(t *testing.T, w *world) wayIn {
	server := &jobservice.Server{Producer: func() *endpoint.Producer { return w.producer }, Access: jobservice.AsAdministrator(transport.Submitter{Subject: "alice"})}
	_, root := serveGRPC(t, func(r grpc.ServiceRegistrar) {
		w.producer.Register(r)
		server.Register(r)
	})
	var running sync.WaitGroup
	running.Go(func() { _ = root.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return func(id, data string, replace bool) string {
		submit := root.Submit
		if replace {
			submit = root.Replace
		}
		switch receipt, err := submit(t.Context(), workpulling.Job{ID: "s|" + id, Payload: []byte(data)}); {
		case errors.Is(err, workpulling.ErrConflict):
			return "id-reused"
		case errors.Is(err, workpulling.ErrSuspended):
			return "suspended"
		case errors.As(err, new(*workpulling.BackPressureError)):
			return "no-credit"
		case err != nil:
			return err.Error()
		case receipt.Verdict == workpulling.Stored:
			return "new"
		}
		return "known"
	}
}

func TestEveryWayInHasTheSameRules(t *testing.T) {
	const refused = ""
	steps := []struct {
		name, id, data string
		replace        bool
		// closed is the answer of a flow that is full or suspended.
		open, closed string
	}{
		{"a new job", "2", "x", false, "new", refused},
		{"a repeat", "1", "x", false, "known", "known"},
		{"other content", "1", "y", false, "id-reused", "id-reused"},
		{"a replacement of no job", "3", "x", true, "new", refused},
		{"a replacement that changes nothing", "1", "x", true, "known", "known"},
		{"a replacement", "1", "y", true, "new", refused},
	}
	for way, connect := range map[string]func(*testing.T, *world) wayIn{
		"event": overHTTP("application/cloudevents+json", textEvent),
		"array": overHTTP("application/cloudevents-batch+json", "["+textEvent+"]"),
		"lines": overHTTP("application/x-ndjson", textEvent+"\n"),
		"gRPC":  overGRPC,
	} {
		for flow, refusal := range map[string]string{"open": "", "full": "no-credit", "suspended": "suspended"} {
			t.Run(way+"/"+flow, func(t *testing.T) {
				t.Parallel()
				var rights grants
				rights.verbs.Store(&[]string{"create"})
				w := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
					p.Authenticator = &rights
					o.StreamPatience = time.Millisecond
					if flow == "full" {
						p.Config.BacklogJobs = 1
					}
				})
				g, submit := NewWithT(t), connect(t, w)
				g.Expect(submit("1", "x", false)).To(Equal("new"))
				w.until("the job is acknowledged", func() bool {
					state, _ := w.producer.Lookup(t.Context(), "s|1")
					return state.Accepted
				})
				if flow == "full" {
					w.until("the credit that was granted before is used up", func() bool {
						return w.send("POST", jobs, "x", "Idempotency-Key", rand.Text()).status == 429
					})
				}
				w.producer.SetIntake(delivery.SetIntake{Open: flow != "suspended", Dispatch: true})
				w.stats() // the change is applied now
				for _, s := range steps {
					want := cmp.Or(s.closed, refusal)
					switch onStream := way == "gRPC" && !s.replace; {
					case flow == "open":
						want = s.open
					case onStream && flow == "full":
						continue // without credit, the client sends nothing
					case onStream: // a receipt from a look-up could not be acknowledged
						want = refusal
					}
					g.Expect(submit(s.id, s.data, s.replace)).To(Equal(want), s.name)
				}
			})
		}
	}
}

func TestReplaceInGoRefusesARepeatThatItCannotAcknowledge(t *testing.T) {
	g, w := NewWithT(t), newWorld(t, nil)
	job := protocol.Job{MessageID: "1", Payload: []byte("x")}
	receipt, err := w.producer.Submit(t.Context(), job, endpoint.Digest(job))
	g.Expect(err).NotTo(HaveOccurred())
	defer receipt.Acknowledge()
	w.producer.SetIntake(delivery.SetIntake{Dispatch: true})
	service := jobservice.Service{Producer: w.producer}
	g.Expect(service.Replace(t.Context(), job, nil)).Error().To(HaveField("Problem", jobservice.Suspended))
}

func TestALineThatWaitsForCreditReplacesAJobThatChangesMeanwhile(t *testing.T) {
	w := newWorld(t, func(p *endpoint.ProducerOptions, _ *intake.Options) { p.Config.BacklogJobs = 1 })
	play(t, w.server.Config.Handler, step{"user:alice", "POST jobs Content-Type:application/x-ndjson " + fmt.Sprintf(textEvent, "1", "old"), 200, `"new":true`})
	const secondTry = 3 // the request asks for the producer once before its first try
	var calls atomic.Int32
	w.options.Producer = func() (*endpoint.Producer, error) {
		if calls.Add(1) != secondTry {
			return w.producer, nil
		}
		w.work(func(context.Context, protocol.Delivery) endpoint.Result {
			return endpoint.Result{Outcome: protocol.Rejected}
		})
		NewWithT(t).Expect(w.producer.Wait(t.Context(), queue.JobRef{MessageID: "s|1", StoreSeq: 1})).To(HaveField("DeadLettered", true))
		return w.producer, nil
	}
	request := "POST jobs Content-Type:application/x-ndjson Workpulling-Replace:true " + fmt.Sprintf(textEvent, "1", "new")
	play(t, intake.New(w.options).Handler(), step{"user:alice", request, 200, `"new":true`})
	if calls.Load() < secondTry {
		t.Error("the line did not wait for credit")
	}
}
