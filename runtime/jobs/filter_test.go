package jobs

import (
	"testing"

	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestSucceededMeansConfirmed(t *testing.T) {
	for _, state := range []string{"confirmed", "succeeded", statePrefix + "succeeded"} {
		if q := queryOf(&pb.JobFilter{State: state}); q.State != "confirmed" {
			t.Errorf("%s: got %q, want confirmed", state, q.State)
		}
	}
}
