package endpoint

import (
	"context"
	"errors"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/queue"
)

// assumeRoomAfter is how long after its last refusal a queue without HasRoom counts as having room.
const assumeRoomAfter = time.Minute

// fullHold is how long a queue must keep its room before ProducerStats.RecentlyFull is cleared. A
// queue at its limit has room again after each settled job or garbage collection.
const fullHold = time.Minute

// recentFullness remembers why the queue was last full, and since when it has had room.
type recentFullness struct {
	cause  error
	full   bool
	roomAt delivery.Now
	// sized is the latest refusal. It is kept until the refused job would fit, which can be long
	// after smaller jobs do.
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

// roomWatcher tracks whether the queue has room for new jobs.
type roomWatcher struct {
	maintenance
	*controllerState
	step   func(delivery.Event)
	recent recentFullness // belongs to the loop
}

// run logs when the queue becomes full and when it has room again, until ctx ends. It polls a full
// queue, so that the statistics stay current without submissions.
func (w *roomWatcher) run(ctx context.Context) {
	loggedFull := false
	var checked queue.Epoch
	for sleep(ctx, w.clock, w.interval) {
		since, reason := w.fullness(ctx)
		switch full := reason != nil; {
		case full && !loggedFull:
			w.log.Info("the queue is full: new jobs are refused until there is room, and stored ones are worked off; enlarge the volume or the memory, or look after the database",
				"cause", reason.Error())
			loggedFull = true
		case !full && loggedFull:
			w.log.Info("the queue takes new jobs again")
			loggedFull = false
		}
		if reason != nil && w.hasRoom(ctx, since) {
			w.loop.post(func() { w.step(delivery.QueueHasRoom{}) })
		}
		epoch := w.queue.currentEpoch()
		w.recheckRefusal(ctx, epoch, epoch != checked)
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
func (w *roomWatcher) recheckRefusal(ctx context.Context, epoch queue.Epoch, justLoaded bool) {
	ctx, cancel := w.queue.WithTimeout(ctx)
	defer cancel()
	var refusal sizedRefusal
	if w.loop.call(ctx, func() { refusal = w.recent.sized }) != nil {
		return
	}
	var err error
	switch {
	case refusal != nil:
		err = refusal.Recheck(ctx, epoch)
	case justLoaded:
		err = w.queue.HasRoom(ctx, epoch)
	default:
		return
	}
	if next, full := errors.AsType[sizedRefusal](err); full || refusal != nil && ctx.Err() == nil {
		w.loop.post(func() { w.recent.sized = next })
	}
}

// fullness returns how long ago the queue last refused a job, and why. reason is nil while the
// queue has room.
func (w *roomWatcher) fullness(ctx context.Context) (ago time.Duration, reason error) {
	_ = w.loop.call(ctx, func() {
		if !w.live() {
			return
		}
		var at delivery.Now
		at, reason = w.controller.Fullness()
		if reason != nil {
			ago = w.loop.last - at
		}
	})
	return ago, reason
}

func (w *roomWatcher) hasRoom(ctx context.Context, ago time.Duration) bool {
	err := w.queue.HasRoom(ctx, w.queue.currentEpoch())
	return err == nil || errors.Is(err, errors.ErrUnsupported) && ago >= assumeRoomAfter
}
