package workpulling

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// callHook calls a function of the options, and logs its panic.
func callHook[T any](log logr.Logger, name string, hook func(T), event T) {
	defer func() {
		if cause := recover(); cause != nil {
			log.Error(fmt.Errorf("%s panicked: %v", name, cause), "The job is not affected", "stack", string(debug.Stack()))
		}
	}()
	hook(event)
}

// observer calls Observe so that its time cannot cost an attempt its result.
type observer struct {
	hook     func(Attempt)
	log      logr.Logger
	slots    chan struct{} // bounds the calls at a time
	draining chan struct{} // closed when the worker starts no more jobs
	calls    sync.WaitGroup
}

// observe calls the hook for the handler whose context ctx is. It waits for the hook, so that a slow
// one slows the worker instead of piling up, and extends the attempt's timeout meanwhile. It does
// not wait under a timeout that it cannot extend: that of a drain or of a cancelled job.
func (o *observer) observe(ctx context.Context, attempt Attempt) {
	done := make(chan struct{})
	o.calls.Go(func() {
		defer close(done)
		o.slots <- struct{}{}
		defer func() { <-o.slots }()
		callHook(o.log, "Observe", o.hook, attempt)
	})
	ended := ctx.Done()
	for !endpoint.AttemptOf(ctx).Cancelled() {
		ExtendTimeout(ctx, time.Hour)
		select {
		case <-done:
			return
		case <-o.draining:
			return
		case <-ended:
			ended = nil
		case <-time.After(time.Minute):
			o.log.Info("Observe has not returned, and holds up its job", "flow", attempt.Flow, "id", attempt.ID)
		}
	}
}

const (
	// maxQueuedConfirmations is how far OnConfirmed may fall behind before it slows the client.
	maxQueuedConfirmations = 4096
	// confirmationWait is how long the client waits for OnConfirmed to catch up.
	confirmationWait = time.Second
)

// confirmations calls OnConfirmed outside the client's loop, so that it can use the client.
type confirmations struct {
	hook     func(protocol.DeliveryConfirmed)
	log      logr.Logger
	queued   chan protocol.DeliveryConfirmed
	dropping bool // belongs to the loop
}

func newConfirmations(hook func(string, int64), log logr.Logger) *confirmations {
	return &confirmations{
		hook: func(c protocol.DeliveryConfirmed) { hook(c.MessageID, c.StoreSeq) },
		log:  log, queued: make(chan protocol.DeliveryConfirmed, maxQueuedConfirmations),
	}
}

// add waits for a slow hook, but not for a stuck one, which may itself be waiting for the client.
func (c *confirmations) add(confirmed protocol.DeliveryConfirmed) {
	if len(c.queued) < cap(c.queued) { // nobody else sends
		c.dropping = c.dropping && len(c.queued) > 0
		c.queued <- confirmed
		return
	}
	if c.dropping {
		return
	}
	select {
	case c.queued <- confirmed:
	case <-time.After(confirmationWait):
		c.dropping = true
		c.log.Info("OnConfirmed is too slow, and misses confirmations until it has caught up")
	}
}

// start calls the hook until stop, which must follow the last add.
func (c *confirmations) start() (stop func()) {
	var calling sync.WaitGroup
	var late atomic.Bool
	calling.Go(func() {
		for confirmed := range c.queued {
			if !late.Load() {
				callHook(c.log, "OnConfirmed", c.hook, confirmed)
			}
		}
	})
	return func() {
		close(c.queued)
		defer time.AfterFunc(confirmationWait, func() { late.Store(true) }).Stop()
		calling.Wait()
	}
}
