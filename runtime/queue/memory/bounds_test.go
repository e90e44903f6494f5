package memory

import (
	"errors"
	"strconv"
	"testing"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// withJobs returns a queue of epoch 1 with so many jobs.
func withJobs(t *testing.T, jobs int) (*Queue, []queue.JobRef) {
	t.Helper()
	q, err := New(Options{})
	if err != nil {
		t.Fatal(err)
	}
	q.epoch = 1
	var b queue.Batch
	for i := range jobs {
		id := strconv.Itoa(i)
		b.Stores = append(b.Stores, queue.StoreRequest{Job: protocol.Job{MessageID: id, Payload: []byte("x")}})
		b.Accepts = append(b.Accepts, queue.JobRef{MessageID: id, StoreSeq: int64(i + 1)})
	}
	applyWant(t, q, b, nil)
	return q, b.Accepts
}

func applyWant(t *testing.T, q *Queue, b queue.Batch, want error) {
	t.Helper()
	if _, err := q.Apply(t.Context(), 1, b); !errors.Is(err, want) {
		t.Fatalf("error %v, want %v", err, want)
	}
}

func TestHistoryIsBoundedAndGoesWithItsID(t *testing.T) {
	q, refs := withJobs(t, maxHistoryBytes/protocol.MaxFailureOutputBytes)
	attempt := queue.Attempt{Output: protocol.Output{Body: make([]byte, protocol.MaxFailureOutputBytes)}}
	for _, ref := range refs {
		applyWant(t, q, queue.Batch{History: []queue.JobAttempt{{JobRef: ref, Attempt: attempt}}, Confirms: []queue.JobRef{ref}}, nil)
	}
	h := &q.rows.histories
	if bytes := h.recent.bytes + h.older.bytes; bytes > maxHistoryBytes || len(h.get(1)) != 0 || len(h.get(int64(len(refs)*2/3))) != 1 {
		t.Errorf("%d bytes of history, or not the latest", bytes)
	}
	if _, err := q.Compact(t.Context(), 1, len(refs)); err != nil || h.recent.bySeq != nil || h.older.bySeq != nil {
		t.Errorf("%d bytes of history are left, error %v", h.recent.bytes+h.older.bytes, err)
	}
}

func TestCheckpointsAreBounded(t *testing.T) {
	q, refs := withJobs(t, 2)
	checkpoint := func(ref queue.JobRef) queue.Batch {
		return queue.Batch{Checkpoints: []queue.Checkpoint{{JobRef: ref, Data: []byte("x")}}}
	}
	q.rows.checkpoints.set(99, make([]byte, maxCheckpointBytes-3*elementOverhead))
	applyWant(t, q, checkpoint(refs[0]), nil)
	applyWant(t, q, checkpoint(refs[1]), queue.ErrFull)
	applyWant(t, q, checkpoint(refs[0]), nil)
	applyWant(t, q, queue.Batch{Confirms: refs[:1]}, nil)
	applyWant(t, q, checkpoint(refs[1]), nil)
}

func TestUndeliveredCallbacksRefuseOnlyNewJobs(t *testing.T) {
	q, refs := withJobs(t, 2)
	q.callbacks.bytes = maxCallbackBytes
	store := queue.Batch{Cursor: 2, Stores: []queue.StoreRequest{{Job: protocol.Job{MessageID: "new", Payload: []byte("x")}}}}
	applyWant(t, q, queue.Batch{Confirms: refs[:1], Callbacks: true}, nil)
	applyWant(t, q, store, queue.ErrFull)
	applyWant(t, q, queue.Batch{Confirms: refs[1:], Callbacks: true}, nil)
	if err := q.RemoveCallbacks(t.Context(), 1, []int64{1, 2}); err != nil {
		t.Fatal(err)
	}
	applyWant(t, q, store, nil)
}

func TestScanExaminesABoundedNumberOfJobs(t *testing.T) {
	q, _ := withJobs(t, queue.MaxScan+1)
	if jobs, next, err := q.ScanJobs(t.Context(), queue.JobScan{Key: "none", Limit: 1}); len(jobs) > 0 || next != queue.MaxScan || err != nil {
		t.Errorf("jobs %v, next %d, error %v", jobs, next, err)
	}
}
