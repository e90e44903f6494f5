package jobs

import (
	"context"
	"errors"
	"testing"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

func TestOnlyOwnIgnoresTheCallersOtherVerbs(t *testing.T) {
	producer := endpoint.NewProducer(producerOptions(memoryQueue(t)))
	defer start(t, producer.Run)()
	caller, err := ToCancel.Admit(t.Context(), AsAdministrator(transport.Submitter{Subject: "source", App: true}))
	if err != nil {
		t.Fatal(err)
	}
	source, ana := Service{Producer: producer, Caller: caller}, serviceFor(t, producer, "ana", transport.VerbCreate)
	jobWith := func(id, payload string) protocol.Job { return protocol.Job{MessageID: id, Payload: []byte(payload)} }
	for id, owner := range map[string]Service{"own": source, "of ana": ana, "|ana|secret": ana} {
		if _, err := owner.Replace(t.Context(), jobWith(id, "first"), nil); err != nil {
			t.Fatal(err)
		}
	}
	cancel := func(ctx context.Context, id string) error { return source.CancelOwn(ctx, "", id) }
	replace := func(ctx context.Context, id string) error {
		_, err := source.ReplaceOwn(ctx, jobWith(id, "second"), nil)
		return err
	}
	for i, step := range []struct {
		call      func(context.Context, string) error
		id, state string
		want      error
	}{
		{cancel, "own", queue.StatusCancelled, nil},
		{cancel, "own", queue.StatusCancelled, nil},
		{replace, "own", queue.StatusStored, nil},
		{cancel, "unknown", "", nil},
		{cancel, "of ana", queue.StatusStored, errNotOwn},
		{replace, "of ana", queue.StatusStored, errNotOwn},
		{cancel, "|ana|secret", queue.StatusStored, nil},
		{cancel, "|ana|unknown", "", nil},
	} {
		err := step.call(t.Context(), step.id)
		job, _ := producer.Lookup(t.Context(), step.id) // an unknown job has no state
		if !errors.Is(err, step.want) || job.Status != step.state {
			t.Errorf("step %d leaves %q %s with the error %v, want %s with %v", i, step.id, job.Status, err, step.state, step.want)
		}
	}
}
