package jobs

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestIDPrefixFailsAtAProducerThatIgnoresIt(t *testing.T) {
	released := newClient(func(_ context.Context, _ string, request, _ any) error {
		if r, ok := request.(*pb.CancelMatchingJobsRequest); ok && r.GetFilter() == nil {
			return fmt.Errorf("%w: choose the jobs by state or key; the state stored matches every unfinished job", protocol.ErrInvalid)
		}
		return nil
	}, RetryLimits{}, nil)
	filter := &pb.JobFilter{State: "stored", IdPrefix: "a"}
	if _, err := released.List(t.Context(), "", filter); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("listing: %v", err)
	}
	if _, err := released.CancelMatching(t.Context(), "", filter, ""); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("cancelling: %v", err)
	}
}
