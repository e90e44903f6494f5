//go:build crash

package memory

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
	"github.com/workpulling/workpulling/runtime/protocol/wire"
	"github.com/workpulling/workpulling/runtime/transport"
)

// remedy is what every refusal for lack of memory must name.
const remedy = "spec.runtime.resources.limits.memory"

// do makes a request, and returns the status and body of the response, or 0 without one.
func (r *run) do(client *http.Client, method, url string, header http.Header, body io.Reader) (int, []byte) {
	request, err := http.NewRequestWithContext(r.ctx, method, url, body)
	if err != nil {
		r.cancel(err)
		return 0, nil
	}
	maps.Copy(request.Header, header)
	request.Header.Set("Authorization", "Bearer "+r.token)
	answer, err := client.Do(request)
	if err != nil {
		return 0, nil
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	return answer.StatusCode, text
}

func (p pod) url(route string) string { return "https://" + p.Intake + "/v1/flows/" + p.Name + route }

func (r *run) status(flow pod) []byte {
	_, text := r.do(r.client, http.MethodGet, flow.url("/status"), nil, nil)
	return text
}

// post submits a body, and returns what do returns. key names the job, or with perBatch its batch.
func (r *run) post(flow pod, contentType, key string, body io.Reader) (int, []byte) {
	header := http.Header{"Content-Type": {contentType}, "Expect": {"100-continue"}}
	if r.perBatch > 0 {
		header.Set("Workpulling-Batch", key)
	} else if key != "" {
		header.Set("Idempotency-Key", key)
	}
	status, text := r.do(r.client, http.MethodPost, flow.url("/jobs"), header, body)
	if bytes.Contains(text, []byte("queue-full")) { // also as the answer to a line
		r.full.Store(true)
	}
	return status, text
}

// postUntilStored repeats a request until the response lists all its jobs as stored.
func (r *run) postUntilStored(flow pod, contentType, key string, body []byte, jobs int) {
	r.retry(func() bool {
		status, text := r.post(flow, contentType, key, bytes.NewReader(body))
		if status/100 == 4 && status != http.StatusTooManyRequests {
			r.cancel(fmt.Errorf("a submission got %d: %s", status, text))
		}
		stored := status/100 == 2 && bytes.Count(text, []byte(`"sequence"`)) == jobs
		if stored {
			r.stored.Add(int64(jobs))
		}
		return stored
	})
}

func postBinary(r *run, flow pod, first, count int) {
	for n := range count {
		r.postUntilStored(flow, "text/plain", fmt.Sprint(flow.Name, "-", first+n), r.content, 1)
	}
}

// events returns count CloudEvents in JSON.
func (r *run) events(first, count int) [][]byte {
	events := make([][]byte, count)
	for n := range events {
		events[n] = fmt.Appendf(nil, `{"specversion":"1.0","id":"%d","source":"test","type":"test","datacontenttype":"text/plain","data":"%s"}`,
			first+n, r.content)
	}
	return events
}

func postLines(r *run, flow pod, first, count int) {
	r.postUntilStored(flow, "application/x-ndjson", "", bytes.Join(r.events(first, count), []byte("\n")), count)
}

func postNamed(r *run, flow pod, first, count int) {
	size := min(r.perBatch, 1000)
	for done := 0; done < count; done += size {
		events := r.events(first+done, min(size, count-done))
		r.postUntilStored(flow, "application/x-ndjson", fmt.Sprint((first+done)/r.perBatch), bytes.Join(events, []byte("\n")), len(events))
	}
}

func postBatches(r *run, flow pod, first, count int) {
	const largest = 1000
	for done := 0; done < count; done += largest {
		events := r.events(first+done, min(largest, count-done))
		r.postUntilStored(flow, "application/cloudevents-batch+json", "", fmt.Appendf(nil, "[%s]", bytes.Join(events, []byte(","))), len(events))
	}
}

func (r *run) peer(flow pod, token string) func() transport.Peer {
	return func() transport.Peer {
		return transport.Peer{Address: flow.Transport, TLS: r.identity.ClientTLS(), Token: func(context.Context) (string, error) { return token, nil }}
	}
}

// reply sends a job back with its error.
type reply struct {
	job     protocol.Job
	err     error
	answers chan<- *reply
}

func (a *reply) Answered(answer endpoint.Answer) (acknowledged bool) {
	a.err = answer.Err
	a.answers <- a
	return true
}

// produce submits over one gRPC stream, with all the credit that it gets.
func produce(r *run, flow pod, first, count int) {
	r.produceOver(endpoint.DialProducerPeer(r.peer(flow, r.token)), first, count)
}

func (r *run) produceOver(dial func(context.Context) (endpoint.ProducerStream, error), first, count int) {
	client := endpoint.NewClient(endpoint.ClientOptions{Dial: dial, CreditWait: patience})
	go client.Run(r.ctx) //nolint:errcheck // it ends with the case
	answers, open := make(chan *reply, 256), 0
	padding := strings.Repeat("h", r.headers)
	for n := 0; ; {
		for ; n < count && open < cap(answers) && !(r.untilFull && r.full.Load()); n, open = n+1, open+1 {
			job := protocol.Job{MessageID: strconv.Itoa(first + n), Payload: r.content}
			switch {
			case r.limited:
				job = r.limitedJob(first + n)
			case r.keyed:
				job.Headers = map[string]string{protocol.HeaderKey: job.MessageID}
			case padding != "":
				job.Headers = map[string]string{"ce-padding": padding}
			}
			client.Post(endpoint.Submission{Job: job, Reply: &reply{job: job, answers: answers}})
		}
		if open == 0 {
			return
		}
		var a *reply
		select {
		case <-r.ctx.Done():
			return
		case a = <-answers:
		}
		if errors.As(a.err, new(*endpoint.QueueFullError)) && strings.Contains(a.err.Error(), remedy) {
			r.full.Store(true)
		}
		switch {
		case a.err == nil:
			r.stored.Add(1)
			open--
		case r.untilFull && r.full.Load():
			open--
		default:
			time.AfterFunc(time.Second, func() { client.Post(endpoint.Submission{Job: a.job, Reply: a}) })
		}
	}
}

// handle checks a job that has reached an app.
func (r *run) handle(payloadBytes int) {
	if payloadBytes != r.payload {
		r.cancel(fmt.Errorf("an app got %d bytes, want %d", payloadBytes, r.payload))
	}
	r.hold()
	r.handled.Add(1)
}

// serveHTTP starts an app, and returns its port.
func (r *run) serveHTTP() int32 {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if n, err := io.Copy(io.Discard, request.Body); err == nil {
			if r.checkpoint {
				r.saveCheckpoint(request.Header.Get("Workpulling-Job-Url"))
			}
			r.handle(int(n))
			_, _ = w.Write(r.output)
		}
	}))
	r.t.Cleanup(server.Close)
	return int32(server.Listener.Addr().(*net.TCPAddr).Port)
}

// saveCheckpoint stores the largest checkpoint for the attempt at url.
func (r *run) saveCheckpoint(url string) {
	r.retry(func() bool {
		status, _ := r.do(r.client, http.MethodPut, url+"/checkpoint", nil, bytes.NewReader(make([]byte, protocol.MaxCheckpointBytes)))
		return status == http.StatusNoContent || status == http.StatusGone
	})
}

// serveCallbacks starts a receiver, and returns its URL.
func (r *run) serveCallbacks() string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if _, err := io.Copy(io.Discard, request.Body); err != nil || r.handled.Load() < int64(r.jobs) {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		r.calledBack.Add(1)
	}))
	r.t.Cleanup(server.Close)
	return server.URL
}

// outcome handles a delivery of a stream.
func (r *run) outcome(d *appv1.Delivery) *appv1.Outcome {
	if d.GetLimited() {
		r.limitedStarts.Add(1)
		return &appv1.Outcome{DeliveryId: d.GetId(), Result: appv1.Result_RESULT_CONFIRMED}
	}
	if r.postpone {
		if _, again := r.postponed.LoadOrStore(d.GetMessageId(), true); !again {
			text := strings.Repeat("r", protocol.MaxReasonBytes)
			return &appv1.Outcome{DeliveryId: d.GetId(), Result: appv1.Result_RESULT_DELAY, RetryAfterMilliseconds: 45_000, Reason: text, Output: []byte(text)}
		}
	}
	r.handle(len(d.GetPayload()))
	return &appv1.Outcome{DeliveryId: d.GetId(), Result: appv1.Result_RESULT_CONFIRMED, Output: r.output}
}

// serveStream is an app that takes jobs from its sidecar's socket until the stream breaks.
func (r *run) serveStream(socket string) error {
	conn, err := grpc.NewClient("unix:"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(wire.Codec{}), grpc.MaxCallRecvMsgSize(wire.MaxMessageBytes)))
	if err != nil {
		return err
	}
	defer conn.Close()
	stream, err := appv1.NewWorkerClient(conn).Work(r.ctx)
	if err != nil {
		return err
	}
	hello := &appv1.AppFrame{Hello: &appv1.Hello{Version: 1, App: "test"}, EarlierEnded: true}
	if r.limited {
		hello.Tasks = string((&protocol.TaskTable{Tasks: []protocol.Task{limitedTask}, Others: true}).JSON())
	}
	err = stream.Send(hello)
	for err == nil {
		var frame *appv1.SidecarFrame
		frame, err = stream.Recv()
		var outcomes []*appv1.Outcome
		for i, d := range frame.GetDeliveries() {
			outcomes = append(outcomes, r.outcome(d))
			if r.result > 0 || i == len(frame.GetDeliveries())-1 {
				err, outcomes = errors.Join(err, stream.Send(&appv1.AppFrame{Outcomes: outcomes})), nil
			}
		}
	}
	return err
}

// startCrowd runs workers in this process, because only their number matters to the producer.
func (r *run) startCrowd(flow pod) {
	handler := endpoint.HandlerFunc(func(_ context.Context, d protocol.Delivery) endpoint.Result {
		r.handle(len(d.Job.Payload))
		return endpoint.Result{Outcome: protocol.Confirmed}
	})
	for i := range r.crowd {
		name := fmt.Sprint("crowd", i)
		token, err := r.identity.Token(name)
		r.must(err)
		dial, dialed := endpoint.DialPeer(r.peer(flow, token)), make(chan struct{}, 1)
		w := endpoint.NewWorker(endpoint.WorkerOptions{
			Config: delivery.DefaultConsumerConfig(), Incarnation: protocol.Incarnation{PodUID: name, BootNonce: "first"},
			ReconnectMin: patience, ReconnectMax: patience,
			Flows: []endpoint.Source{{Handler: handler, Dial: func(ctx context.Context) (endpoint.Stream, error) {
				stream, err := dial(ctx)
				select {
				case dialed <- struct{}{}:
				default:
				}
				return stream, err
			}}},
		})
		go w.Run(r.ctx) //nolint:errcheck // it ends with the case
		w.SetAppReady(true)
		select {
		case <-dialed:
		case <-r.ctx.Done():
		}
	}
}
