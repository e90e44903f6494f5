package endpoint

import "sync"

// batch gathers the answers to submissions whose caller waits for all of them.
type batch struct {
	replies  []batchReply
	complete chan struct{} // closed with the last answer

	mu        sync.Mutex // guards the rest
	answers   []Answer   // the caller's, once complete is closed or the batch is abandoned
	open      int
	abandoned bool
}

// batchReply is the Reply to one submission of a batch.
type batchReply struct {
	batch *batch
	at    int
}

func newBatch(size int) *batch {
	b := &batch{replies: make([]batchReply, size), answers: make([]Answer, size), complete: make(chan struct{})}
	for i := range b.replies {
		b.replies[i] = batchReply{batch: b, at: i}
	}
	return b
}

// Answered implements Reply. It acknowledges the answer itself if the caller has stopped waiting.
func (p *batchReply) Answered(answer Answer) (acknowledge bool) {
	b := p.batch
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.abandoned {
		return true
	}
	b.answers[p.at] = answer
	b.open--
	if b.open == 0 {
		close(b.complete)
	}
	return false
}

// abandon fails the unanswered submissions with err, and ignores later answers.
func (b *batch) abandon(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.abandoned = true
	for i := range b.answers {
		if b.answers[i] == (Answer{}) {
			b.answers[i].Err = err
		}
	}
}
