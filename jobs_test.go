package workpulling

import (
	"context"
	"testing"
	"time"
)

// lateTimer is a context whose deadline has passed, but whose timer has not fired.
type lateTimer struct{ context.Context }

func (lateTimer) Deadline() (time.Time, bool) { return time.Unix(1, 0), true }

func TestExpiredWait(t *testing.T) {
	secret := t.TempDir() + "/secret"
	p, err := NewProducer(ProducerOptions{
		Flow: "shop", Queue: Memory(), Results: ResultOptions{Retention: time.Hour}, Listen: "127.0.0.1:0", SharedSecret: secret, StopGrace: time.Millisecond,
	})
	wantError(t, err, nil)
	background(t, p.Run)
	_, err = p.Submit(t.Context(), Job{ID: "a", Payload: []byte("1")})
	wantError(t, err, nil)
	client, err := Dial(Flow{Address: p.Address()}, ClientOptions{Identity: SharedSecret(secret, "shop")})
	wantError(t, err, nil)
	resultFrom := func(s Submitter) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := Handle[int]{ID: "a", Client: s}.Result(ctx)
			return err
		}
	}
	for name, wait := range map[string]func(context.Context) error{
		"producer": resultFrom(p),
		"client":   resultFrom(client),
		"late timer": func(context.Context) error {
			_, err := client.WaitResult(lateTimer{t.Context()}, "a")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			defer cancel()
			err := wait(ctx)
			wantError(t, err, context.DeadlineExceeded)
			wantError(t, err, ErrUnavailable)
			equal(t, err.Error(), "workpulling: unavailable: context deadline exceeded")
		})
	}
}
