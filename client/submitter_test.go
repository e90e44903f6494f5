package client

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
)

func TestAFailedSubmitWaitsForItsSequenceUnlessThatIsBlocked(t *testing.T) {
	for pause, want := range map[time.Duration]bool{time.Millisecond: true, time.Hour: false} {
		testkit.Synctest(t, func(t *testing.T) {
			flow, _ := script(`403 {}`)
			var ended atomic.Bool
			payload := []byte("x")
			_, err := flow.Submit(t.Context(), func(yield func(Submission) bool) {
				defer ended.Store(true)
				for yield(Submission{ID: "a", Payload: payload}) {
					<-time.After(pause)
				}
			}, SubmitOptions{Source: "test"})
			clear(payload)
			if err == nil || ended.Load() != want {
				t.Errorf("pause %v: error %v, sequence ended: %t", pause, err, ended.Load())
			}
			<-time.After(pause)
		})
	}
}
