package callback

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

// recheck is the time between two readings of the signing secret, or two tries of a failing queue.
const recheck = time.Second

// session does the I/O of a scheduler for one Receiver. Only requests run in other goroutines.
type session struct {
	sender    *Sender
	flow      Flow
	to        Receiver
	target    *target
	scheduler *scheduler
	finished  chan finishedAttempt
	requests  sync.WaitGroup

	keys       SigningKeys
	keysErr    error
	keysExpire time.Time

	pending int64
	counted uint64 // the Sender's wakes when pending was read
}

type finishedAttempt struct {
	attempt attempt
	answer  answer
}

// runSession delivers outcomes until ctx ends or the Sender has another Receiver.
func runSession(ctx context.Context, sender *Sender, flow Flow, to Receiver) {
	s := &session{
		sender: sender, flow: flow, to: to, target: newTarget(to.URL, sender.options),
		scheduler: newScheduler(rand.Float64), finished: make(chan finishedAttempt, 2*maxRequests),
	}
	ctx, cancel := context.WithCancel(ctx)
	defer s.target.client.CloseIdleConnections()
	defer s.requests.Wait()
	defer cancel()
	for ctx.Err() == nil {
		queueErr := s.syncQueue(ctx)
		if current, _ := sender.state(); current != to || ctx.Err() != nil {
			return
		}
		now := sender.clock.Now()
		for len(s.finished) > 0 {
			f := <-s.finished
			s.scheduler.finished(now, f.attempt, f.answer)
		}
		s.startRequests(ctx, now)
		sender.publish(to, s.status(now, queueErr), s.counted)
		if queueErr != nil {
			wait(ctx, nil, recheck)
		} else {
			wait(ctx, sender.woken, min(s.scheduler.deadline(now).Sub(now), recheck))
		}
	}
}

// syncQueue removes and reads what the scheduler asks for, and counts the pending outcomes.
func (s *session) syncQueue(ctx context.Context) error {
	now := s.sender.clock.Now()
	_, wakes := s.sender.state()
	delivered := s.scheduler.removals(now)
	if len(delivered) > 0 {
		if err := s.remove(ctx, delivered); err != nil {
			return err
		}
		s.scheduler.removed()
	}
	changed := len(delivered) > 0 || wakes != s.counted
	if changed {
		s.scheduler.stored()
	}
	reads := s.scheduler.reads(now)
	for _, r := range reads {
		page, pending, err := s.flow.ListCallbacks(ctx, r.after, pageSize)
		if err != nil {
			return err
		}
		s.scheduler.listed(r, page)
		s.pending, s.counted = pending, wakes
	}
	if changed && len(reads) == 0 {
		_, pending, err := s.flow.ListCallbacks(ctx, 0, 0)
		if err != nil {
			return err
		}
		s.pending, s.counted = pending, wakes
	}
	return nil
}

// remove first reads the delivered outcomes again. They may have been buffered for long, and a
// queue that was restored meanwhile has given their numbers to other outcomes.
func (s *session) remove(ctx context.Context, delivered []queue.Callback) error {
	slices.SortFunc(delivered, func(a, b queue.Callback) int { return cmp.Compare(a.Number, b.Number) })
	var numbers []int64
	var page []queue.Callback
	for i, c := range delivered {
		if len(page) == 0 || page[len(page)-1].Number < c.Number {
			var err error
			if page, _, err = s.flow.ListCallbacks(ctx, c.Number-1, len(delivered)-i); err != nil {
				return err
			}
		}
		if slices.ContainsFunc(page, func(stored queue.Callback) bool { return stored.Number == c.Number && stored.At.Equal(c.At) }) {
			numbers = append(numbers, c.Number)
		}
	}
	return s.flow.RemoveCallbacks(ctx, numbers)
}

func (s *session) startRequests(ctx context.Context, now time.Time) {
	if s.to.Secret != "" && !now.Before(s.keysExpire) {
		s.keys, s.keysErr = readSecret(s.sender.options.SecretFile)
		s.keysExpire = now.Add(recheck)
	}
	if s.keysErr != nil {
		return
	}
	keys := s.keys
	attempts := s.scheduler.start(now)
	readResults(ctx, s.flow, attempts, func(a attempt, kept *result, err error) {
		s.requests.Go(func() {
			var got answer
			if err != nil {
				got = answer{err: err, remedy: queueRemedy}
			} else if body, err := encode(s.sender.options, a.Callback, kept); err != nil {
				got = answer{err: err}
			} else {
				got = s.sender.post(ctx, s.target, keys, a.Callback, body)
			}
			s.finished <- finishedAttempt{a, got}
			signal(s.sender.woken)
		})
	})
}

func (s *session) status(now time.Time, queueErr error) Status {
	status := Status{Pending: s.pending}
	switch {
	case s.keysErr != nil:
		status.Failure = fmt.Sprintf("nothing is sent, because the signing secret in %s is unusable: %v", s.to.Secret, s.keysErr)
		status.Remedy = SecretRemedy
	case queueErr != nil:
		status.Failure, status.Remedy = queueError(queueErr).Error(), queueRemedy
	default:
		status.Failure, status.Remedy = s.scheduler.problem(now)
	}
	return status
}
