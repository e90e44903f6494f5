package workpulling

import (
	"context"
	"errors"
	"log"
	"strings"
	"testing"
	"time"
)

func TestSubmittingAnEndedJobWarns(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	ctx := t.Context()
	p := newTestProducer(t)
	workers["Worker"](t, p, func(context.Context, Delivery) error { return Reject(nil) }, time.Hour)
	later := JobOptions{Delay: time.Hour}
	body := []byte("1")
	jobs := []Job{{ID: "dead", Payload: body}, {ID: "cancelled", Payload: body, Options: later}, {ID: "waiting", Payload: body, Options: later}}
	err := p.WaitConfirmed(ctx, p.SubmitBatch(ctx, jobs...)[0].Receipt)
	equal(t, errors.As(err, new(*DeadLetterError)), true)
	_, err = p.Cancel(ctx, "cancelled", "")
	wantError(t, err, nil)

	for _, c := range []struct {
		name     string
		warnings int
		submit   func()
	}{
		{"Submit", 2, func() {
			for _, job := range jobs {
				_, err := p.Submit(ctx, job)
				wantError(t, err, nil)
			}
		}},
		{"SubmitBatch", 1, func() { p.SubmitBatch(ctx, jobs...) }},
		{"SubmitAsync", 1, func() {
			for _, job := range jobs {
				pending, err := p.SubmitAsync(ctx, job)
				wantError(t, err, nil)
				<-pending.Done()
			}
		}},
	} {
		c.submit()
		if got := strings.Count(logged.String(), "call Replace"); got != c.warnings {
			t.Errorf("%s gave %d warnings, want %d", c.name, got, c.warnings)
		}
		logged.Reset()
	}
}
