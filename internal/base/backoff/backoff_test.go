package backoff

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
)

func TestDelaysDoubleUpToTheLimit(t *testing.T) {
	for _, want := range [][]time.Duration{{1, 2, 4, 5, 5}, {3, 3}, {1 << 62, math.MaxInt64, math.MaxInt64}} {
		e := Exponential{Initial: want[0], Max: want[len(want)-1]}
		for range 2 {
			var got []time.Duration
			for range want {
				got = append(got, e.Next())
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			e.Reset()
		}
	}
}

func TestSleepEndsWithItsTimeASignalOrItsContext(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start, signal := time.Now(), make(chan struct{})
		close(signal)
		for _, step := range []struct {
			sleep, elapsed time.Duration
			wake           chan struct{}
			want           bool
		}{{time.Hour, 0, signal, true}, {time.Second, time.Second, nil, true}, {time.Hour, time.Minute, nil, false}, {0, time.Minute, signal, false}} {
			if got := SleepOrWake(ctx, step.sleep, step.wake); got != step.want || time.Since(start) != step.elapsed {
				t.Errorf("%+v: got %t after %s", step, got, time.Since(start))
			}
		}
	})
}
