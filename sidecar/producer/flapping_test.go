package producer

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr/funcr"
	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/process/heap"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/fencing"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// refusingQueue refuses loads and new jobs with the errors that it holds.
type refusingQueue struct {
	queue.FeatureQueue
	loadErr  error
	storeErr atomic.Pointer[error]
}

func (q *refusingQueue) Owner(context.Context) (queue.Owner, error) { return queue.Owner{}, nil }

func (q *refusingQueue) Load(ctx context.Context, owner string, visit func(queue.Row) error) (queue.State, queue.Epoch, error) {
	if q.loadErr != nil {
		<-time.After(2 * time.Second) // reading the rows
		return queue.State{}, 0, q.loadErr
	}
	return q.FeatureQueue.Load(ctx, owner, visit)
}

func (q *refusingQueue) Apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	if err := q.HasRoom(ctx, epoch); err != nil && len(batch.Stores) > 0 {
		return queue.Result{}, err
	}
	return q.FeatureQueue.Apply(ctx, epoch, batch)
}

func (q *refusingQueue) HasRoom(context.Context, queue.Epoch) error {
	if err := q.storeErr.Load(); err != nil {
		return *err
	}
	return nil
}

// bubbleProducer is a member with its intake. It uses no socket, so that it runs under synctest.
type bubbleProducer struct {
	*sidecar
	t       *testing.T
	handler http.Handler
	jobs    int

	mu  sync.Mutex
	log []string
}

func startInBubble(t *testing.T, q *refusingQueue, shared bool) *bubbleProducer {
	t.Helper()
	var err error
	if q.FeatureQueue, err = memory.New(memory.Options{}); err != nil {
		t.Fatal(err)
	}
	p := &bubbleProducer{t: t}
	log := funcr.New(func(_, line string) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.log = append(p.log, line)
	}, funcr.Options{})
	m := &member{
		log: log, shared: shared,
		queue: newLazyQueue(func(context.Context, time.Duration) (queue.FeatureQueue, error) { return q, nil }),
		newProducer: func(owner, _ string, _ func(delivery.Failed)) (*endpoint.Producer, int64) {
			return endpoint.NewProducer(endpoint.ProducerOptions{
				Config: delivery.DefaultControllerConfig(), Queue: q, Owner: owner, Log: log,
				Intake: delivery.SetIntake{Open: true, Dispatch: true},
			}), 0
		},
		nonce:     func() int64 { return 0 },
		configure: func(*endpoint.Producer) {},
		lowered:   func() *loweredSizes { return &loweredSizes{} },
		times:     func() (silence, beat time.Duration) { return 10 * time.Second, time.Second },
	}
	m.sources.document = func() runtimeconfig.Producer { return runtimeconfig.Producer{} }
	m.init(fencing.CandidateConfig{Random: func() float64 { return 0.5 }})
	p.sidecar = &sidecar{member: m}
	p.handler = intake.New(intake.Options{
		Name: "f", Producer: m.activeProducer, LacksMemory: m.loadLacksMemory, Report: m.flowReport,
		Authorizer: &transporttest.Tokens{}, Log: log, Relay: intake.NewRelay(m.route, "", &http.Transport{}),
	}).Handler()
	var running sync.WaitGroup
	running.Go(func() { _ = m.run(t.Context()) })
	t.Cleanup(func() {
		running.Wait()
		q.Close()
	})
	synctest.Wait()
	return p
}

func (p *bubbleProducer) request(method, path string) (status int, body string) {
	p.jobs++
	r, w := httptest.NewRequestWithContext(p.t.Context(), method, "/v1/flows/f/"+path, strings.NewReader("x")), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer user:alice")
	r.Header.Set("Idempotency-Key", fmt.Sprint(p.jobs))
	p.handler.ServeHTTP(w, r)
	synctest.Wait()
	return w.Code, w.Body.String()
}

// queueState returns what the operator is told about the queue.
func (p *bubbleProducer) queueState() string {
	s, err := p.member.report(p.t.Context(), runtimeconfig.Producer{}, "")
	if err != nil {
		p.t.Fatal(err)
	}
	return fmt.Sprintf("available=%t code=%s", s.GetQueueAvailable(), s.GetQueueCode())
}

func TestAQueueAtItsLimitIsReportedAsFullUntilItKeepsRoom(t *testing.T) {
	for code, full := range map[string]error{
		runtimeconfig.QueueNoMemory: fmt.Errorf("%w: %w", queue.ErrFull, queue.ErrNoMemory),
		runtimeconfig.QueueFull:     queue.ErrFull,
	} {
		t.Run(code, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				q := &refusingQueue{}
				p := startInBubble(t, q, false)
				const available = "available=true code="
				refusing := "available=false code=" + code
				for i, step := range []struct {
					full   *error
					status int // of a job at the start of the step; 0 submits none
					lasts  time.Duration
					want   string
				}{
					{nil, http.StatusCreated, 0, available},
					{&full, http.StatusServiceUnavailable, 0, refusing},
					{nil, http.StatusCreated, 59 * time.Second, refusing},
					{&full, http.StatusServiceUnavailable, 5 * time.Minute, refusing},
					{nil, 0, 59 * time.Second, refusing},
					{nil, 0, 7 * time.Second, available},
				} {
					if q.storeErr.Store(step.full); step.status != 0 {
						if status, body := p.request(http.MethodPost, "jobs"); status != step.status {
							t.Errorf("step %d: a job gets %d %s, want %d", i, status, body, step.status)
						}
					}
					<-time.After(step.lasts)
					synctest.Wait()
					if got := p.queueState(); got != step.want {
						t.Errorf("step %d: the report says %q, want %q", i, got, step.want)
					}
				}
			})
		})
	}
}

// A standby has the same memory limit, but it may reach a database that takes writes.
func TestFullMemoryInvitesNoTakeover(t *testing.T) {
	for name, tc := range map[string]struct {
		full     error
		troubled bool
	}{
		"memory":   {fmt.Errorf("%w: %w", queue.ErrFull, queue.ErrNoMemory), false},
		"database": {queue.ErrFull, true},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				q := &refusingQueue{}
				p := startInBubble(t, q, true)
				<-time.After(5 * time.Second) // until the load
				q.storeErr.Store(&tc.full)
				if status, body := p.request(http.MethodPost, "jobs"); status != http.StatusServiceUnavailable {
					t.Fatalf("a job gets %d %s", status, body)
				}
				<-time.After(30 * time.Second)
				if since := p.member.unavailableFor(p.member.term.Load()); (since > 0) != tc.troubled {
					t.Errorf("standbys are told of trouble for %s, want trouble: %t", since, tc.troubled)
				}
			})
		})
	}
}

func TestAFailingLoadLooksTheSameDuringAndBetweenAttempts(t *testing.T) {
	type observed struct {
		Ready, NamesMemory, StatusHasCounts, StatusAdvisesSubmitters bool
		Submission                                                   int
		Queue                                                        string
	}
	for name, tc := range map[string]struct {
		shared bool
		cause  error
		want   observed
	}{
		"shared":                {true, queue.ErrNoMemory, observed{Ready: true, NamesMemory: true, Queue: "available=false code=no-memory"}},
		"shared, another cause": {true, context.DeadlineExceeded, observed{Ready: true, Queue: "available=false code="}},
		"not shared":            {false, queue.ErrNoMemory, observed{NamesMemory: true, Queue: "available=false code=no-memory"}},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				p := startInBubble(t, &refusingQueue{loadErr: tc.cause}, tc.shared)
				<-time.After(5 * time.Second) // until the first failure
				tc.want.Submission = http.StatusServiceUnavailable
				var seen []observed
				var leading []bool
				for range 200 {
					<-time.After(330 * time.Millisecond)
					synctest.Wait()
					leading = append(leading, p.member.producer() != nil)
					got := observed{Ready: p.checks().Readiness() == nil, Queue: p.queueState()}
					var body string
					got.Submission, body = p.request(http.MethodPost, "jobs")
					got.NamesMemory = strings.Contains(body, heap.Remedy)
					_, body = p.request(http.MethodGet, "status")
					got.StatusHasCounts, got.StatusAdvisesSubmitters = strings.Contains(body, `"counts"`), strings.Contains(body, "was stored")
					if !slices.Contains(seen, got) {
						seen = append(seen, got)
					}
				}
				if diff := cmp.Diff([]observed{tc.want}, seen); diff != "" {
					t.Errorf("(-want +got):\n%s", diff)
				}
				if changes := len(slices.Compact(leading)) - 1; tc.shared && changes < 4 {
					t.Errorf("only %d changes between an attempt and a pause were seen", changes)
				}
				p.mu.Lock()
				defer p.mu.Unlock()
				if i := slices.IndexFunc(p.log, func(line string) bool { return strings.Contains(line, "nother member") }); i >= 0 {
					t.Errorf("the only member logs %s", p.log[i])
				}
			})
		})
	}
}
