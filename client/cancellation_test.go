package client

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/jobjson"
)

func TestACancellationCountsAJobOnlyIfItHadNotEnded(t *testing.T) {
	for name, c := range map[string]struct {
		answer jobjson.Cancellation
		want   Cancellation
	}{
		"waiting":   {jobjson.Cancellation{State: "cancelled", Batches: 1}, Cancellation{Cancelled: 1, Batches: 1}},
		"running":   {jobjson.Cancellation{State: "stored", CancelRequested: true}, Cancellation{Requested: 1}},
		"succeeded": {jobjson.Cancellation{State: "confirmed", Batches: 2}, Cancellation{Batches: 2}},
	} {
		if diff := cmp.Diff(c.want, cancellationOf(c.answer)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
