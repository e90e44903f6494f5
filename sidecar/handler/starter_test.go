package handler_test

import (
	"context"
	"testing"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/sidecar/handler"
	"github.com/workpulling/workpulling/sidecar/handler/apptest"
)

// startOnly fails the test if the worker spends a goroutine on Handle.
type startOnly struct {
	endpoint.Starter
	t *testing.T
}

func (s startOnly) Handle(context.Context, protocol.Delivery) endpoint.Result {
	s.t.Error("the worker called Handle although Start took the attempt")
	return confirmed
}

func TestWorkerStopsWhileAStartedAttemptIsUnanswered(t *testing.T) {
	streams, path := serve(t, handler.StreamsOptions{})
	app := apptest.Start(t, path)
	t.Run("until the worker has stopped", func(t *testing.T) {
		f := newFlow(t, startOnly{streams.For("flow").(endpoint.Starter), t}, 0)
		ref := f.submit("answered", nil)
		app.Confirm(t, app.Next(t))
		f.wait(ref)
		f.submit("unanswered", nil)
		app.Next(t)
	})
	if n := handler.Load(streams); n != 1 {
		t.Errorf("the stream holds %d attempts, want the unanswered one", n)
	}
}
