package memory

import (
	"bytes"
	"fmt"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// The flow's limits count jobs, payloads and results. These bound what else a job can leave behind.
const (
	maxHistoryBytes    = 32 << 20
	maxCheckpointBytes = 128 << 20
	maxCallbackBytes   = 128 << 20
	// elementOverhead is what an element of a map or a list takes besides its data.
	elementOverhead = 64
)

// blobs holds bytes by sequence, and counts them. The zero value is empty.
type blobs struct {
	bySeq map[int64][]byte
	bytes int
}

func sizeOf(data []byte) int {
	if len(data) == 0 {
		return 0
	}
	return elementOverhead + len(data)
}

// set keeps data, or removes the element if data is empty.
func (b *blobs) set(seq int64, data []byte) {
	if b.bytes+len(data) == 0 {
		return // the usual case of a job that ends
	}
	b.bytes += sizeOf(data) - sizeOf(b.bySeq[seq])
	switch {
	case b.bytes == 0:
		b.bySeq = nil
	case len(data) == 0:
		delete(b.bySeq, seq)
	case b.bySeq == nil:
		b.bySeq = map[int64][]byte{seq: data}
	default:
		b.bySeq[seq] = data
	}
}

// histories holds encoded histories in two generations. When the recent one is full the older one
// is dropped, so the jobs that have not run for longest lose their history first.
type histories struct{ recent, older blobs }

func (h *histories) get(seq int64) []queue.Attempt {
	data := h.recent.bySeq[seq]
	if data == nil {
		data = h.older.bySeq[seq]
	}
	history, _ := ledger.DecodeHistory(data) // add has encoded it
	return history
}

func (h *histories) add(a queue.JobAttempt) {
	data := bytes.Clone(ledger.AppendHistory(nil, ledger.MergeHistory(h.get(a.StoreSeq), a.Attempt)))
	h.remove(a.StoreSeq)
	if h.recent.bytes+sizeOf(data) > maxHistoryBytes/2 {
		h.recent, h.older = blobs{}, h.recent
	}
	h.recent.set(a.StoreSeq, data)
}

func (h *histories) remove(seq int64) {
	h.recent.set(seq, nil)
	h.older.set(seq, nil)
}

// checkRoom refuses checkpoints beyond their bound, and new jobs while too many callbacks wait.
// Running out of memory would lose every job.
func (q *Queue) checkRoom(plan *ledger.Plan) error {
	growth := 0
	for _, c := range plan.Checkpoints {
		growth += sizeOf(c.Data) - sizeOf(q.rows.checkpoints.bySeq[c.StoreSeq])
	}
	if q.rows.checkpoints.bytes+growth > maxCheckpointBytes {
		return fmt.Errorf("%w: a Memory queue holds at most %d MiB of checkpoints; use a durable queue", queue.ErrFull, maxCheckpointBytes>>20)
	}
	if q.callbacks.bytes > maxCallbackBytes && plan.Result.Cursor > q.cursor {
		return fmt.Errorf("%w: %d undelivered callbacks fill the %d MiB that a Memory queue has for them; repair the callback's receiver",
			queue.ErrFull, q.callbacks.pending, maxCallbackBytes>>20)
	}
	return nil
}
