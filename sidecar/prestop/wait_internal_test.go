package prestop

import (
	"context"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
)

func TestWaitEndsAfterTheWorkerHasBeenIdle(t *testing.T) {
	for _, job := range []time.Duration{0, time.Minute, time.Hour} {
		testkit.Synctest(t, func(t *testing.T) {
			start := time.Now()
			awaitIdle(t.Context(), func(context.Context) bool { return time.Since(start) > job })
			if got, want := time.Since(start), job+reportTimeout; got != want {
				t.Errorf("with a job of %s the wait took %s, want %s", job, got, want)
			}
		})
	}
}
