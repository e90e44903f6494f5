//go:build sources

package sources

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
)

func TestSQS(t *testing.T) {
	broker := startSQS(t)
	t.Run("Conformance", func(t *testing.T) { conform(t, broker) })
	t.Run("Queues", func(t *testing.T) {
		runWith(t, broker, map[string]func(*testing.T, *sqsBroker){
			"NeedsStrictKeysForFIFO":       sqsNeedsStrictKeysForFIFO,
			"HoldsUpOnlyOneGroup":          sqsHoldsUpOnlyOneGroup,
			"ReceivesHealthyGroupsOnce":    sqsReceivesHealthyGroupsOnce,
			"FinishesItsPollAtAStop":       sqsFinishesItsPollAtAStop,
			"ReportsWithheldMessages":      sqsReportsWithheldMessages,
			"KeepsOrderAfterALostReply":    sqsKeepsOrderAfterALostReply,
			"KeepsMessagesHidden":          sqsKeepsMessagesHidden,
			"ReportsFailedEntries":         sqsReportsFailedEntries,
			"ReadsWithoutTheRightToCount":  sqsReadsWithoutTheRightToCount,
			"HealsAfterAnOutage":           sqsHealsAfterAnOutage,
			"RefusesASecretWithoutItsKeys": sqsRefusesASecretWithoutItsKeys,
		})
	})
	t.Run("Memory", func(t *testing.T) { stayWithinMemory(t, broker, 1000<<10, 60) })
	t.Run("Kills", func(t *testing.T) { survive(t, broker, false) })
	t.Run("KillsFIFO", func(t *testing.T) { survive(t, broker, true) })
}

func (b *sqsBroker) inject(bed *bed, f fault) { b.faults.Store(bed.queue.Document.SQS.QueueURL, f) }

func sqsNeedsStrictKeysForFIFO(t *testing.T, broker *sqsBroker) {
	b := newBed(t, broker.NewQueue(t, true), false)
	b.startAll()
	b.awaitReason(runtimeconfig.SourceNeedsStrictKeys)
}

func sqsHoldsUpOnlyOneGroup(t *testing.T, broker *sqsBroker) {
	b := newBed(t, broker.NewQueue(t, true), true)
	b.publish(outgoing{Key: "stuck", Body: bytes.Repeat([]byte("x"), maxPayload+1)}, outgoing{Key: "stuck", Body: []byte("behind")})
	b.publish(numbered(0, 20, 2)...)
	b.startProducer()
	b.startWorker(8, nil)
	b.until("the worker", func() bool { return b.stats().Slots == 8 }) // so that one request gets both
	b.startSource("first")
	checkNumbered(t, b.awaitJobs(20), 20, 2)
	b.checkLeft(2)
	b.awaitDepth(0) // a withheld message asks for no worker
}

func sqsReceivesHealthyGroupsOnce(t *testing.T, broker *sqsBroker) {
	b := newBed(t, broker.NewQueue(t, true), true)
	b.publish(numbered(0, 8, 1)...)
	for group := range 8 {
		key := strconv.Itoa(group)
		b.publish(outgoing{Key: key, Body: bytes.Repeat([]byte("x"), maxPayload+1)}, outgoing{Key: key, Body: []byte("behind")})
	}
	var receives atomic.Int64
	broker.inject(b, func(w http.ResponseWriter, _ string, _ sqsRequest, forward func(http.ResponseWriter)) bool {
		reply := httptest.NewRecorder()
		forward(reply)
		receives.Add(int64(strings.Count(reply.Body.String(), `"key-0"`)))
		w.WriteHeader(reply.Code)
		_, _ = reply.Body.WriteTo(w)
		return true
	})
	b.startProducer()
	b.startWorker(16, nil)
	b.until("the worker", func() bool { return b.stats().Slots == 16 }) // so that one request gets several groups
	b.startSource("first")
	b.until("eight messages set aside", func() bool { return b.status().GetSetAside() == 8 })
	b.checkLeft(16)
	checkNumbered(t, b.awaitJobs(8), 8, 1)
	if n := receives.Load(); n != 8 {
		t.Errorf("8 healthy messages were received %d times", n)
	}
}

func sqsFinishesItsPollAtAStop(t *testing.T, broker *sqsBroker) {
	b := newBed(t, broker.NewQueue(t, false), false)
	b.publish(numbered(0, 1, 0)...)
	reader, err := b.openReader()
	must(t, err)
	defer reader.Close()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	broker.inject(b, func(w http.ResponseWriter, _ string, _ sqsRequest, forward func(http.ResponseWriter)) bool {
		reply := httptest.NewRecorder()
		forward(reply)
		stop()
		_, _ = reply.Body.WriteTo(w)
		return true
	})
	if messages, err := reader.Receive(ctx, source.Limit{Messages: 1, Bytes: 1}); err != nil || len(messages) != 1 {
		t.Errorf("received %d messages with the error %v, want the one that the service has given out", len(messages), err)
	}
}

func sqsReportsWithheldMessages(t *testing.T, broker *sqsBroker) {
	b := newBed(t, broker.NewQueue(t, true), true)
	b.publish(numbered(0, 3, 1)...)
	earlier, err := b.openReader()
	must(t, err)
	must(t, earlier.SetAside(t.Context(), b.receive(earlier, 1, 1)[0], "invalid"))
	earlier.Close()
	broker.inject(b, func(_ http.ResponseWriter, _ string, request sqsRequest, _ func(http.ResponseWriter)) bool {
		delete(request, "WaitTimeSeconds") // the reader adds up the waits that it asks for
		return false
	})
	b.startAll()
	b.awaitReason(runtimeconfig.SourceBlocked)
	b.publish(outgoing{Key: "other", Body: []byte("free")})
	if job := b.awaitJobs(1)[0]; string(job.Payload) != "free" {
		t.Errorf("message %s ran", job.Payload)
	}
}

func sqsKeepsOrderAfterALostReply(t *testing.T, broker *sqsBroker) {
	b := newBed(t, broker.NewQueue(t, true), true)
	b.publish(numbered(0, 30, 2)...)
	var receives atomic.Int64
	attempts := make(chan string, 2)
	broker.inject(b, func(w http.ResponseWriter, action string, request sqsRequest, forward func(http.ResponseWriter)) bool {
		if action != "ReceiveMessage" {
			return false
		}
		n := receives.Add(1)
		if n <= 2 {
			attempts <- string(request["ReceiveRequestAttemptId"])
		}
		if n == 1 {
			forward(httptest.NewRecorder())
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return n == 1
	})
	b.startAll()
	checkNumbered(t, b.awaitJobs(30), 30, 2)
	if first, retry := <-attempts, <-attempts; first == "" || first != retry {
		t.Errorf("the attempt ids are %s and %s, want the same twice", first, retry)
	}
}

func sqsKeepsMessagesHidden(t *testing.T, broker *sqsBroker) {
	b := newBed(t, broker.NewQueue(t, false), false)
	b.publish(numbered(0, 25, 0)...)
	reader, err := b.openReader()
	must(t, err)
	defer reader.Close()
	kept := b.receive(reader, 25, 25)[1:]
	other, err := b.openReader()
	must(t, err)
	defer other.Close()
	stop := b.start(func(ctx context.Context) {
		for ctx.Err() == nil {
			if err := reader.Keep(t.Context(), kept); err != nil {
				t.Error(err)
			}
			<-time.After(source.KeepEvery)
		}
	})
	defer stop()
	b.receive(other, 1, 1) // the message that is not kept shows when the timeout has passed
	if more, err := other.Receive(t.Context(), source.Limit{Messages: 10, Bytes: 1 << 20}); err != nil || len(more) > 0 {
		t.Errorf("another reader received %d kept messages, with the error %v", len(more), err)
	}
}

func sqsReportsFailedEntries(t *testing.T, broker *sqsBroker) {
	b := newBed(t, broker.NewQueue(t, false), false)
	b.publish(numbered(0, 6, 0)...)
	reader, err := b.openReader()
	must(t, err)
	defer reader.Close()
	messages := b.receive(reader, 6, 6)
	broker.inject(b, func(_ http.ResponseWriter, _ string, request sqsRequest, _ func(http.ResponseWriter)) bool {
		if entries := request["Entries"]; entries != nil {
			request["Entries"] = bytes.Replace(entries, []byte(`"ReceiptHandle":"`), []byte(`"ReceiptHandle":"stale`), 1)
		}
		return false
	})
	kept := errors.Join(reader.Keep(t.Context(), messages), reader.Keep(t.Context(), messages), reader.Keep(t.Context(), messages))
	for call, err := range map[string]error{"Keep": kept, "Ack": reader.Ack(t.Context(), messages)} {
		if err == nil || !strings.Contains(err.Error(), "ReceiptHandleIsInvalid") {
			t.Errorf("%s with one stale handle returned %v", call, err)
		}
	}
	b.checkLeft(1)
}

func sqsReadsWithoutTheRightToCount(t *testing.T, broker *sqsBroker) {
	b := newBed(t, broker.NewQueue(t, false), false)
	b.publish(numbered(0, 30, 0)...)
	broker.inject(b, func(w http.ResponseWriter, action string, _ sqsRequest, _ func(http.ResponseWriter)) bool {
		if action == "GetQueueAttributes" {
			refuse(w, http.StatusForbidden, "AccessDeniedException")
		}
		return action == "GetQueueAttributes"
	})
	b.startProducer()
	b.startSource("first")
	b.awaitReason(runtimeconfig.SourceReading)
	if status := b.status(); status.Depth != nil {
		t.Errorf("the depth is %d, want unknown", status.GetDepth())
	}
	b.startWorker(16, nil)
	checkNumbered(t, b.awaitJobs(30), 30, 0)
}

func sqsHealsAfterAnOutage(t *testing.T, broker *sqsBroker) {
	b := newBed(t, broker.NewQueue(t, false), false)
	b.startAll()
	b.awaitReason(runtimeconfig.SourceReading)
	broker.inject(b, func(http.ResponseWriter, string, sqsRequest, func(http.ResponseWriter)) bool {
		panic(http.ErrAbortHandler)
	})
	b.awaitReason(runtimeconfig.SourceBrokerUnreachable)
	broker.faults.Delete(b.queue.Document.SQS.QueueURL)
	b.publish(numbered(0, 1, 0)...)
	b.awaitJobs(1)
}

func sqsRefusesASecretWithoutItsKeys(t *testing.T, broker *sqsBroker) {
	b := newBed(t, broker.NewQueue(t, false), false)
	heals(t, b, runtimeconfig.SourceSecretDir, map[string]string{"AWS_SECRET_ACCESS_KEY": ""}, b.queue.Secret, runtimeconfig.SourceMisconfigured)
}
