// Package backoff paces the retry and polling loops of the programs. The state machines have their own
// back-off, on injected time.
package backoff

import (
	"context"
	"time"
)

// Exponential yields delays that double from Initial up to Max.
type Exponential struct {
	Initial, Max time.Duration

	last time.Duration
}

// Next returns the next delay.
func (e *Exponential) Next() time.Duration {
	switch {
	case e.last == 0:
		e.last = e.Initial
	case e.last > e.Max/2:
		e.last = e.Max
	default:
		e.last *= 2
	}
	return e.last
}

// Reset makes Initial the next delay.
func (e *Exponential) Reset() { e.last = 0 }

// Wait sleeps for the next delay. It returns false if ctx ends first.
func (e *Exponential) Wait(ctx context.Context) bool { return Sleep(ctx, e.Next()) }

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool { return SleepOrWake(ctx, d, nil) }

// SleepOrWake waits for d or until it receives from wake. It returns false if ctx ends first.
func SleepOrWake(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
