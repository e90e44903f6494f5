// Package testkit holds what the tests of many packages need: polling, simulated time, free ports,
// child processes and a certificate authority.
package testkit

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"
)

// Timeout is how long a test waits for a condition. It is long because test machines can be slow.
const Timeout = time.Minute

const pollInterval = 5 * time.Millisecond

// Poll calls check at each interval until it returns nil. If ctx ends first, the error holds the
// context's and that of the last check.
func Poll(ctx context.Context, interval time.Duration, check func() error) error {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		ended := ctx.Err() // read first, so that a process that was paused checks once more
		err := check()
		if err == nil {
			return nil
		}
		if ended != nil {
			return fmt.Errorf("%w: %w", ended, err)
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
}

// Await calls condition at each interval, and reports whether it held before timeout or the end of ctx.
func Await(ctx context.Context, timeout, interval time.Duration, condition func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := Poll(ctx, interval, func() error {
		if !condition() {
			return errors.New("the condition does not hold")
		}
		return nil
	})
	return err == nil
}

// EventuallySucceeds fails the test unless check returns nil within Timeout.
func EventuallySucceeds(t testing.TB, check func() error) {
	t.Helper()
	// The test's context has ended by the time that a clean-up function polls.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), Timeout)
	defer cancel()
	if err := Poll(ctx, pollInterval, check); err != nil {
		t.Fatalf("not within %s: %v", Timeout, err)
	}
}

// Eventually fails the test unless condition, which what describes, holds within Timeout.
func Eventually(t testing.TB, what string, condition func() bool) {
	t.Helper()
	EventuallySucceeds(t, func() error {
		if !condition() {
			return errors.New(what)
		}
		return nil
	})
}
