package endpoint

import (
	"context"
	"sync"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// owedJobs has the dead letters whose failure jobs find no room in the queue. It is safe for concurrent use.
type owedJobs struct {
	mu      sync.Mutex
	letters map[int64]bool // by store sequence
	upTo    int64          // the number of the last callback that was counted
}

// addPending adds the requests that it has not seen yet, so that many drops in a row read each only once.
func (o *owedJobs) addPending(ctx context.Context, q *flowQueue) error {
	for {
		o.mu.Lock()
		after := o.upTo
		o.mu.Unlock()
		page, _, err := q.ListCallbacks(ctx, after, failurePage)
		if err != nil || len(page) == 0 {
			return err
		}
		o.add(page)
	}
}

func (o *owedJobs) add(callbacks []queue.Callback) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.letters == nil {
		o.letters = map[int64]bool{}
	}
	for _, c := range callbacks {
		o.upTo = c.Number
		if !isForReceiver(c) && !protocol.IsFailureJob(c.MessageID) {
			o.letters[c.StoreSeq] = true
		}
	}
}

func (o *owedJobs) has(seq int64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.letters[seq]
}

func (o *owedJobs) remove(seq int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.letters, seq)
}

func (o *owedJobs) clear() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.letters = nil
	o.upTo = 0
}

func (o *owedJobs) count() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.letters)
}
