package jobs

import (
	"testing"

	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestSucceededMeansConfirmed(t *testing.T) {
	for _, state := range []string{"confirmed", "succeeded", stateGuard + "succeeded"} {
		if q, err := queryOf(&pb.JobFilter{State: state}); err != nil || q.State != "confirmed" {
			t.Errorf("%s: got %q, %v; want confirmed", state, q.State, err)
		}
	}
}
