package workpulling

import (
	"crypto/sha256"
	"slices"
	"sync"
	"time"
)

const (
	failedBatchRetention = 10 * time.Minute
	maxFailedBatches     = 1000
)

// failedBatches remembers the batches of failed calls of Task.Batch, so that a repeat does not run their members twice.
type failedBatches struct {
	mu    sync.Mutex
	calls []failedBatch // oldest first
}

type failedBatch struct {
	digest [sha256.Size]byte
	name   string
	at     time.Time
}

func (c jobClient) failedBatches() *failedBatches { return c.failed }

// failedBatchesOf returns the memory of a Client or Producer, and an empty one for a test's replacement.
func failedBatchesOf(to BatchSubmitter) *failedBatches {
	if client, ok := to.(interface{ failedBatches() *failedBatches }); ok {
		return client.failedBatches()
	}
	return new(failedBatches)
}

func (f *failedBatches) add(digest [sha256.Size]byte, name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.calls) == maxFailedBatches {
		f.calls = f.calls[1:]
	}
	f.calls = append(f.calls, failedBatch{digest, name, time.Now()}) //nolint:forbidigo // a client has no other clock
}

// take forgets the batch that a call continues, so that only one call does, and returns its name or "".
func (f *failedBatches) take(digest [sha256.Size]byte, resume string) (name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.IndexFunc(f.calls, func(call failedBatch) bool {
		if resume != "" {
			return call.name == resume
		}
		return call.digest == digest && time.Since(call.at) < failedBatchRetention //nolint:forbidigo // as in add
	})
	if i >= 0 {
		name = f.calls[i].name
		f.calls = slices.Delete(f.calls, i, i+1)
	}
	return name
}
