package main

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestStepsResumeAndStopWhenCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cancelled := make(chan struct{})
		time.AfterFunc(2500*time.Millisecond, func() { close(cancelled) })
		var saved []string
		w := &worker{steps: 10, atLeast: 10 * time.Second}
		resumedAt, err := w.runSteps(attempt{cancelled: cancelled, checkpoint: []byte("6"), save: func(_ float64, _ string, _ time.Duration, c []byte) error {
			saved = append(saved, string(c))
			return nil
		}})
		if diff := cmp.Diff([]string{"7", "8"}, saved); diff != "" || resumedAt != 6 || !errors.Is(err, errCancelled) {
			t.Errorf("resumed at %d and ended with %v; checkpoints (-want +got):\n%s", resumedAt, err, diff)
		}
	})
}
