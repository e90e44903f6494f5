package jobs

import (
	"errors"
	"fmt"
	"testing"

	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestSucceededMeansConfirmed(t *testing.T) {
	for _, state := range []string{"confirmed", "succeeded", stateGuard + "succeeded"} {
		if q, err := queryOf(&pb.JobFilter{State: state}); err != nil || q.State != "confirmed" {
			t.Errorf("%s: got %q, %v; want confirmed", state, q.State, err)
		}
	}
}

func TestARefusalOfRetryingMeansAnOlderProducer(t *testing.T) {
	for state, want := range map[string]error{"retrying": errors.ErrUnsupported, "asleep": protocol.ErrInvalid} {
		_, err := withGuard(&pb.JobFilter{State: state}, func(f *pb.JobFilter) (*pb.CancelMatchingJobsResponse, error) {
			return nil, fmt.Errorf("%w: state %q is not stored or one of [scheduled]", protocol.ErrInvalid, f.GetState())
		})
		if !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", state, err, want)
		}
	}
}
