package drainnotice

import (
	"testing"
	"time"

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

func TestOnlyAHookOnADisplacedWorkerMeansAShutdown(t *testing.T) {
	hook := func(d *Tracker) { d.HookEndsIn(time.Hour) }
	for name, tc := range map[string]struct {
		report func(*Tracker)
		want   bool
	}{
		"displaced":               {(*Tracker).Displace, false},
		"hook":                    {hook, false},
		"displaced, then hook":    {func(d *Tracker) { d.Displace(); hook(d) }, true},
		"hook, then displaced":    {func(d *Tracker) { hook(d); d.Displace() }, true},
		"deleted":                 {func(d *Tracker) { d.KillIn(time.Hour); hook(d) }, false},
		"the node stays":          {func(d *Tracker) { d.Displace(); d.Plan(nil); hook(d) }, false},
		"the hook of a past kill": {func(d *Tracker) { hook(d); d.Withdraw(); d.Displace() }, false},
	} {
		d := NewTracker(clock.RealClock{})
		d.Begin()
		tc.report(d)
		if got := d.MayHaveStopped(); got != tc.want || d.Expired() {
			t.Errorf("%s: MayHaveStopped is %t and Expired %t, want %t and jobs that go on", name, got, d.Expired(), tc.want)
		}
	}
}
