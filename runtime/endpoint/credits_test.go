package endpoint_test

import (
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

func TestAStreamKeepsItsCreditsThroughAStandbyAndARecovery(t *testing.T) {
	q := &faultyQueue{FeatureQueue: memoryQueue(t)}
	f := newFlow(t, q)
	f.start(t)
	f.settled(t)
	stream, err := throughStandby(t, f).DialProducer(metadata.AppendToOutgoingContext(t.Context(), transport.CreditsKey, "256"))
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	grantAfter := func(session string) protocol.RequestNext {
		for {
			messages, err := stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			if grant, ok := messages[0].(protocol.RequestNext); ok && grant.Session != session {
				return grant
			}
		}
	}
	first := grantAfter("")

	q.set(queue.ErrConflict, nil)
	job := jobNamed("conflict")
	_, _ = f.producer.Submit(t.Context(), job, endpoint.Digest(job))
	eventually(t, "the flow has failed", func() bool { return f.stats(t).Failure != nil })
	q.set(nil, nil)
	f.producer.Recover()
	if second := grantAfter(first.Session); first.UpTo != 256 || second.UpTo != 256 {
		t.Errorf("granted %d credits, and %d after the recovery", first.UpTo, second.UpTo)
	}
}
