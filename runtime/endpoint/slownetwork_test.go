package endpoint_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

const (
	slowBytesPerSecond = 128 << 10
	// slowBytes take 24 s, which is more than two liveness deadlines.
	slowBytes = 3 << 20
	slowTime  = slowBytes / slowBytesPerSecond * time.Second
)

// slowNetwork carries slowBytesPerSecond in each direction of a connection, and nothing while it is frozen.
type slowNetwork struct {
	relays       sync.WaitGroup
	dials, bytes atomic.Int64
	frozen       atomic.Bool
	latest       atomic.Pointer[net.Conn]
}

func (n *slowNetwork) connect(server net.Conn) net.Conn {
	n.dials.Add(1)
	client, near := net.Pipe()
	n.latest.Store(&near)
	n.relays.Go(func() { n.relay(server, near) })
	n.relays.Go(func() { n.relay(near, server) })
	return client
}

func (n *slowNetwork) relay(to, from net.Conn) {
	defer to.Close()
	defer from.Close()
	buffer := make([]byte, 8<<10)
	for {
		size, err := from.Read(buffer)
		if err != nil {
			return
		}
		<-time.After(time.Duration(size) * time.Second / slowBytesPerSecond)
		for n.frozen.Load() {
			<-time.After(time.Second)
		}
		n.bytes.Add(int64(size))
		if _, err := to.Write(buffer[:size]); err != nil {
			return
		}
	}
}

// slowFlow has jobs with payloads of that size, default deadlines, and a slow network to its workers.
func slowFlow(t *testing.T, jobs, payload int) (*flow, *slowNetwork) {
	f, n := newPipedFlow(t, memoryQueue(t)), &slowNetwork{}
	t.Cleanup(func() {
		n.frozen.Store(false)
		n.relays.Wait()
	})
	f.network, f.options.Config, f.resendInterval = n.connect, delivery.DefaultControllerConfig(), delivery.DefaultConsumerConfig().ResendInterval
	f.options.Config.MaxPayloadBytes, f.options.Config.MaxResultBytes = slowBytes, slowBytes
	f.start(t)
	f.settled(t)
	for i := range jobs {
		job := protocol.Job{MessageID: fmt.Sprint("job-", i), Payload: make([]byte, payload)}
		answer := f.producer.SubmitBatch(t.Context(), []endpoint.Submission{{Job: job, Digest: endpoint.Digest(job)}})[0]
		if answer.Err != nil {
			t.Fatal(answer.Err)
		}
		answer.Receipt.Acknowledge()
	}
	return f, n
}

func answerWith(bytes int) func(context.Context, protocol.Delivery) endpoint.Result {
	return func(context.Context, protocol.Delivery) endpoint.Result {
		return endpoint.Result{Outcome: protocol.Confirmed, Output: &protocol.Output{Body: make([]byte, bytes)}}
	}
}

var slowDirections = map[string]struct{ payload, result int }{
	"payloads": {slowBytes, 1},
	"results":  {1, slowBytes},
	"both":     {slowBytes, slowBytes},
	// The answer to a result waits behind the next payload.
	"payloads and small results": {slowBytes, slowBytes / 8},
}

func TestAMessageThatStillArrivesIsNoSilence(t *testing.T) {
	const jobs = 3
	for name, size := range slowDirections {
		for _, fault := range []string{"none", "restart", "cut"} {
			t.Run(name+"/"+fault, func(t *testing.T) {
				testkit.Synctest(t, func(t *testing.T) {
					f, network := slowFlow(t, jobs, size.payload)
					c := newCrew()
					c.join(t, f, "w", answerWith(size.result))
					dials, bytes := int64(1), int64(jobs*(size.payload+size.result)*11/10)
					<-time.After(slowTime * 3 / 2)
					switch fault { // after which the worker claims its finished jobs, with their results
					case "restart":
						f.stop()
						f.start(t)
					case "cut":
						(*network.latest.Load()).Close()
					}
					if fault != "none" {
						dials, bytes = 2*dials, 2*bytes
					}
					<-time.After(3 * jobs * slowTime)

					s := f.stats(t)
					if left := s.BacklogJobs + s.DelayedJobs + s.InFlight; left > 0 || s.DeadLettered > 0 || s.ResultsOmitted > 0 {
						t.Errorf("%d jobs are left, %d are dead letters, and %d lack their result", left, s.DeadLettered, s.ResultsOmitted)
					}
					if s.Redelivered > 0 && fault != "restart" {
						t.Errorf("%d jobs were taken from the worker", s.Redelivered)
					}
					c.check(t, jobs)
					if got := network.dials.Load(); got != dials || c.repeats() > 0 {
						t.Errorf("the worker dialed %d times, want %d, and repeated %d jobs", got, dials, c.repeats())
					}
					if got := network.bytes.Load(); got > bytes {
						t.Errorf("the network carried %d bytes, want at most %d", got, bytes)
					}
				})
			})
		}
	}
}

func TestAMessageThatStopsArrivingIsSilence(t *testing.T) {
	for name, size := range slowDirections {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				f, network := slowFlow(t, 1, size.payload)
				worker, _ := newCrew().join(t, f, "w", answerWith(size.result))
				<-time.After(slowTime * 3 / 4)
				if bindings, registered := len(f.stats(t).Bindings), worker.Status().Registered; bindings != 1 || !registered {
					t.Fatalf("while the message arrives: %d bindings, registered %t", bindings, registered)
				}
				network.frozen.Store(true)
				<-time.After(f.options.Config.Deadline + time.Second)
				if bindings, registered := len(f.stats(t).Bindings), worker.Status().Registered; bindings != 0 || registered {
					t.Errorf("a deadline after the last byte: %d bindings, registered %t", bindings, registered)
				}
			})
		})
	}
}

func TestAClientWaitsForJobsThatStillLeave(t *testing.T) {
	const jobs = 6 // more than CreditWait and AnswerWait together allow
	for _, fault := range []string{"none", "cut", "cuts", "bursts", "frozen"} {
		t.Run(fault, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				f, network := slowFlow(t, 0, 0)
				f.producer.SetStreamTimeout(slowTime / 2)
				c := client(t, f)
				var answers replies
				for i := range jobs {
					c.Post(endpoint.Submission{Job: protocol.Job{MessageID: fmt.Sprint("job-", i), Payload: make([]byte, slowBytes)}, Reply: &answers})
				}
				<-time.After(slowTime * 3 / 2)
				want := int64(jobs)
				switch fault {
				case "cut":
					(*network.latest.Load()).Close()
				case "cuts": // each before a job has arrived
					for range 3 * jobs {
						(*network.latest.Load()).Close()
						<-time.After(slowTime * 2 / 3)
					}
					want = 1
				case "bursts": // as behind a proxy with a buffer
					for second := 0; answers.stored.Load()+answers.failed.Load() < jobs; second++ {
						network.frozen.Store(second%6 < 4)
						<-time.After(time.Second)
					}
				case "frozen":
					network.frozen.Store(true)
					want = 1
				}
				<-time.After(2 * jobs * slowTime)
				if stored, failed := answers.stored.Load(), answers.failed.Load(); stored != want || failed != jobs-want {
					t.Errorf("%d jobs were stored and %d failed, want %d and %d", stored, failed, want, jobs-want)
				}
			})
		})
	}
}
