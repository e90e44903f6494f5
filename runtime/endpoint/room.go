package endpoint

import (
	"context"
	"errors"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/queue"
)

// roomForgotten is when a queue that cannot be asked counts as having room again: nobody was turned away for so long.
const roomForgotten = time.Minute

// fullHold is how long a queue must keep its room before ProducerStats.RecentlyFull is cleared. A
// queue at its limit has room again after each settled job or garbage collection.
const fullHold = time.Minute

// recentFullness remembers why the queue was last full, and since when it has had room.
type recentFullness struct {
	cause  error
	full   bool
	roomAt delivery.Now
	// sized is the latest refusal until its job would fit, which can be long after smaller ones do.
	sized sizedRefusal
}

// observe notes why the queue is full now; cause is nil while it has room.
func (f *recentFullness) observe(now delivery.Now, cause error) {
	if cause != nil {
		f.cause, f.full = cause, true
		if refusal, ok := errors.AsType[sizedRefusal](cause); ok {
			f.sized = refusal
		}
	} else if f.full {
		f.full, f.roomAt = false, now
	}
}

// at returns ProducerStats.RecentlyFull.
func (f *recentFullness) at(now delivery.Now) error {
	if f.full || now-f.roomAt < fullHold {
		return f.cause
	}
	return f.sized
}

// watchRoom looks after a full queue until ctx ends: it says when it became full and when it has room again, and asks for room, so that the
// figures tell the truth also when nobody submits.
func (p *Producer) watchRoom(ctx context.Context) {
	told := false
	var checked queue.Epoch
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.options.Clock.After(p.options.CompactEvery):
		}
		since, reason := p.fullness(ctx)
		switch full := reason != nil; {
		case full && !told:
			p.log.Info("the queue is full: new jobs are refused until there is room, and stored ones are worked off; enlarge the volume or the memory, or look after the database",
				"cause", reason.Error())
			told = true
		case !full && told:
			p.log.Info("the queue takes new jobs again")
			told = false
		}
		if reason != nil && p.hasRoom(ctx, since) {
			p.loop.post(func() { p.step(delivery.QueueHasRoom{}) })
		}
		epoch := queue.Epoch(p.epoch.Load())
		p.recheckRefusal(ctx, epoch, epoch != checked)
		checked = epoch
	}
}

// sizedRefusal is a queue.ErrFull from a queue that remembers the largest job that it refused.
type sizedRefusal interface {
	error
	// Recheck returns another sizedRefusal while that job would still not fit.
	Recheck(ctx context.Context, epoch queue.Epoch) error
}

// recheckRefusal keeps ProducerStats.RecentlyFull set while a refused job would be refused again. It
// does not touch admission, because smaller jobs may fit. A queue that has just been loaded has refused
// nothing yet, so it is asked for room.
func (p *Producer) recheckRefusal(ctx context.Context, epoch queue.Epoch, justLoaded bool) {
	ctx, cancel := context.WithTimeout(ctx, p.operationTimeout())
	defer cancel()
	var refusal sizedRefusal
	if p.loop.call(ctx, func() { refusal = p.recentlyFull.sized }) != nil {
		return
	}
	var err error
	switch roomy, can := p.options.Queue.(queue.Roomy); {
	case refusal != nil:
		err = refusal.Recheck(ctx, epoch)
	case can && justLoaded:
		err = roomy.HasRoom(ctx, epoch)
	default:
		return
	}
	if next, full := errors.AsType[sizedRefusal](err); full || refusal != nil && ctx.Err() == nil {
		p.loop.post(func() { p.recentlyFull.sized = next })
	}
}

// fullness is how long ago the queue turned the latest new job away, and why; nil while it has room.
func (p *Producer) fullness(ctx context.Context) (ago time.Duration, reason error) {
	_ = p.loop.call(ctx, func() {
		if p.controller == nil || p.failure != nil {
			return
		}
		var at delivery.Now
		if at, reason = p.controller.Fullness(); reason != nil {
			ago = p.loop.last - at
		}
	})
	return ago, reason
}

func (p *Producer) hasRoom(ctx context.Context, ago time.Duration) bool {
	roomy, can := p.options.Queue.(queue.Roomy)
	if !can {
		return ago >= roomForgotten
	}
	ctx, cancel := context.WithTimeout(ctx, p.operationTimeout())
	defer cancel()
	err := roomy.HasRoom(ctx, queue.Epoch(p.epoch.Load()))
	return err == nil || errors.Is(err, errors.ErrUnsupported) && ago >= roomForgotten
}
