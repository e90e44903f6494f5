package handler_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/workpulling/workpulling/runtime/drainnotice"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
	"github.com/workpulling/workpulling/sidecar/handler"
	"github.com/workpulling/workpulling/sidecar/handler/apptest"
)

func TestADrainNoticeEndsOnePoll(t *testing.T) {
	f, requests := httpFlow(t, 0, 0)
	f.submit("a", nil)
	r := <-requests
	expect := func(method, route, want string) {
		t.Helper()
		if diff := cmp.Diff(want+"\n", call(t, method, r.url(route), "", http.StatusOK)); diff != "" {
			t.Error(diff)
		}
	}
	f.worker.StartDrain()
	expect(http.MethodGet, "/cancellation", `{"cancelled":false,"draining":true}`)
	expect(http.MethodPost, "/progress", `{"cancelled":false,"draining":true}`)
	time.AfterFunc(50*time.Millisecond, f.worker.Uncordon)
	expect(http.MethodGet, "/cancellation", `{"cancelled":false}`)
}

func TestOnlyStreamsThatAskGetDrainNotices(t *testing.T) {
	drain := drainnotice.NewTracker(clocktesting.NewFakeClock(time.Now()))
	_, path := serve(t, handler.StreamsOptions{Drain: drain})
	released := apptest.Start(t, path)
	app := apptest.Start(t, path, func(f *appv1.AppFrame) { f.Hello.Capabilities = []string{"drain"} })
	expect := func(want *appv1.DrainNotice) {
		t.Helper()
		if diff := cmp.Diff(want, app.Receive(t).GetDrain(), protocmp.Transform()); diff != "" {
			t.Error(diff)
		}
	}
	drain.Begin()
	expect(&appv1.DrainNotice{Draining: true})
	drain.Plan(new(time.Minute))
	expect(&appv1.DrainNotice{Draining: true, DeadlineMilliseconds: new(int64(60_000))})
	released.Answer(t, &appv1.Outcome{DeliveryId: 9})
	if frame := released.Receive(t); len(frame.GetRefusals()) != 1 {
		t.Errorf("an app without the capability received %v", frame)
	}
	drain.Withdraw()
	expect(&appv1.DrainNotice{})
}
