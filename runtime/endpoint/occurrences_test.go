package endpoint_test

import (
	"testing"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/occurrences"
)

func TestAStreamCannotTakeTheIDOfAnOccurrence(t *testing.T) {
	f := newFlow(t, memoryQueue(t))
	f.start(t)
	c := client(t, f)
	var answered replies
	for _, id := range []string{occurrences.ID("nightly", "1"), "ordinary"} {
		c.Post(endpoint.Submission{Job: jobNamed(id), Reply: &answered})
	}
	eventually(t, "one job is refused and one stored", func() bool { return answered.failed.Load() == 1 && answered.stored.Load() == 1 })
}
