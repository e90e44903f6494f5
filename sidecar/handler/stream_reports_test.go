package handler_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
	"github.com/workpulling/workpulling/sidecar/handler"
	"github.com/workpulling/workpulling/sidecar/handler/apptest"
)

func streamFlow(t *testing.T, timeout time.Duration, capabilities ...string) (*flow, *apptest.App) {
	t.Helper()
	streams, path := serve(t, handler.StreamsOptions{})
	app := apptest.Start(t, path, func(f *appv1.AppFrame) { f.Hello.Capabilities = capabilities })
	f := newFlow(t, streams.For("flow"), timeout)
	t.Cleanup(app.Kill) // before the worker is awaited
	return f, app
}

func TestStreamAppResumesAndReturnsAResult(t *testing.T) {
	f, app := streamFlow(t, 0)
	ref := f.submit("a", nil)
	id := app.Next(t).GetId()
	app.Send(t, &appv1.AppFrame{Reports: []*appv1.Report{{DeliveryId: id, Progress: &appv1.Progress{Percent: 5}}}})
	f.awaitProgress(ref, protocol.Progress{Percent: 5})
	// The app does not wait for the replies before it fails.
	app.Send(t, &appv1.AppFrame{
		Reports: []*appv1.Report{
			{DeliveryId: id, Checkpoint: []byte("one")},
			{DeliveryId: id, Checkpoint: []byte("two")},
			{DeliveryId: id, Checkpoint: make([]byte, protocol.MaxCheckpointBytes+1)},
			{DeliveryId: 99, Checkpoint: []byte("of no delivery")},
		},
		Outcomes: []*appv1.Outcome{{DeliveryId: id, Result: appv1.Result_RESULT_NACK}},
	})
	replies := map[uint64][]string{}
	var next []*appv1.Delivery
	for len(next) == 0 || len(replies[99]) == 0 {
		frame := app.Receive(t)
		next = append(next, frame.GetDeliveries()...)
		for _, reply := range frame.GetCheckpointReplies() {
			replies[reply.GetDeliveryId()] = append(replies[reply.GetDeliveryId()], reply.GetCode())
		}
	}
	if diff := cmp.Diff(map[uint64][]string{id: {"", "", "invalid"}, 99: {"fenced"}}, replies); diff != "" {
		t.Errorf("replies (-want +got):\n%s", diff)
	}
	if got := fmt.Sprintf("%s %d", next[0].GetCheckpoint(), next[0].GetMaxResultBytes()); got != "two 10000" {
		t.Errorf("the next attempt has the checkpoint and result limit %q", got)
	}
	app.Answer(t, &appv1.Outcome{DeliveryId: next[0].GetId(), Result: appv1.Result_RESULT_CONFIRMED, Output: []byte("ok"), OutputContentType: "a/b"})
	f.wantResult(ref, protocol.Output{ContentType: "a/b", Body: []byte("ok"), Size: 2})
}

func TestStreamAppQueuesACheckpoint(t *testing.T) {
	f, app := streamFlow(t, 0)
	f.submit("a", nil)
	id := app.Next(t).GetId()
	app.Send(t, &appv1.AppFrame{Reports: []*appv1.Report{{DeliveryId: id, Checkpoint: []byte("one"), CheckpointNoWait: true}}})
	if got := app.Receive(t).GetCheckpointReplies(); len(got) != 1 || got[0].GetCode() != "pending" {
		t.Errorf("the replies are %v", got)
	}
	app.Answer(t, &appv1.Outcome{DeliveryId: id, Result: appv1.Result_RESULT_NACK})
	if got := app.Next(t).GetCheckpoint(); string(got) != "one" {
		t.Errorf("the next attempt got the checkpoint %q", got)
	}
}

func TestStreamAppIsToldOfACancellation(t *testing.T) {
	for name, c := range map[string]struct {
		capabilities []string
		result       appv1.Result
		cancelled    bool
	}{
		"it stops":                   {[]string{"cancel"}, appv1.Result_RESULT_NACK, true},
		"its success stands":         {[]string{"cancel"}, appv1.Result_RESULT_CONFIRMED, false},
		"any result from an old app": {nil, appv1.Result_RESULT_CONFIRMED, true},
	} {
		t.Run(name, func(t *testing.T) {
			f, app := streamFlow(t, 0, c.capabilities...)
			ref := f.submit("a", nil)
			id := app.Next(t).GetId()
			f.cancel(ref)
			if got := app.Receive(t).GetCancellations()[0]; got.GetDeliveryId() != id || got.GetReason() != appv1.CancelReason_CANCEL_REASON_REQUESTED {
				t.Errorf("the app was told %v", got)
			}
			app.Answer(t, &appv1.Outcome{DeliveryId: id, Result: c.result})
			if got := f.wait(ref); got.Cancelled != c.cancelled {
				t.Errorf("ended as %+v", got)
			}
		})
	}
}
