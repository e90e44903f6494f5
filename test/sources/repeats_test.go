package sources

import (
	"testing"

	"github.com/workpulling/workpulling/internal/source"
	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestRepeatsAreCountedAndRedeliveriesAreNot(t *testing.T) {
	b, q := newMemoryBed(t, false)
	first := source.Message{ID: "1", FirstDelivery: true}
	q.waiting = []source.Message{first, first, {ID: "1"}, first, {ID: "2", FirstDelivery: true}}
	b.startAll()
	b.until("two repeats among five messages", func() bool { return b.status().GetStoredTotal() == 5 && b.status().GetSkippedRepeats() == 2 })
}

func TestADefaultContentTypeChangesNoID(t *testing.T) {
	b, q := newMemoryBed(t, false)
	q.waiting = []source.Message{{ID: "1"}}
	b.startProducer()
	b.startWorker(1, nil)
	stop := b.startSource("first")
	b.awaitJobs(1)
	stop()
	q.waiting = []source.Message{{ID: "1"}, {ID: "2"}, {ID: "3", Attributes: map[string]string{"Content-Type": "text/csv"}}}
	b.queue.Document.DefaultContentType = "application/json"
	b.startSource("second")
	b.until("all messages stored", func() bool { return b.status().GetStoredTotal() == 3 })
	jobs := b.awaitJobs(3)
	for i, want := range []string{"", "application/json", "text/csv"} {
		if got := jobs[i].Headers[protocol.HeaderContentType]; got != want {
			t.Errorf("job %s has the content type %q, want %q", jobs[i].ID, got, want)
		}
	}
	if stored := b.stats().Cursor; stored != 3 {
		t.Errorf("%d jobs are stored, want 3", stored)
	}
}
