package drainnotice

import (
	"testing"

	"k8s.io/utils/clock"
)

func TestTheRemovalOfANodeCanBeWithdrawn(t *testing.T) {
	tracker := NewTracker(clock.RealClock{})
	tracker.Displace()
	tracker.Begin()
	if !tracker.Terminating() || tracker.Expired() {
		t.Error("want a terminating worker whose jobs go on")
	}
	if !tracker.Withdraw() || tracker.Terminating() {
		t.Error("the worker still terminates")
	}
}
