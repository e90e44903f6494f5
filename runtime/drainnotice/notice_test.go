package drainnotice

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	clocktesting "k8s.io/utils/clock/testing"
)

func TestReportsCombineIntoOneDeadline(t *testing.T) {
	type state struct {
		Seconds              int // -1 if unknown
		Terminating, Expired bool
	}
	for name, tc := range map[string]struct {
		report func(*Tracker)
		want   state
	}{
		"hook alone":          {func(d *Tracker) { d.HookEndsIn(0) }, state{-1, false, false}},
		"deleted":             {func(d *Tracker) { d.HookEndsIn(time.Hour); d.KillIn(2 * time.Minute) }, state{90, true, false}},
		"hook ends first":     {func(d *Tracker) { d.KillIn(time.Hour); d.HookEndsIn(time.Minute) }, state{60, true, false}},
		"grace is shortened":  {func(d *Tracker) { d.KillIn(time.Hour); d.KillIn(20 * time.Second) }, state{10, true, false}},
		"a deletion stands":   {func(d *Tracker) { d.KillIn(0); d.Plan(nil); d.Withdraw() }, state{0, true, true}},
		"planned":             {func(d *Tracker) { d.Plan(new(time.Minute)); d.Plan(new(59 * time.Second)) }, state{60, false, false}},
		"the operator waits":  {func(d *Tracker) { d.Plan(new(time.Minute)); d.Plan(nil) }, state{-1, false, false}},
		"overdue":             {func(d *Tracker) { d.Plan(new(time.Duration)) }, state{0, false, false}},
		"overdue, and a hook": {func(d *Tracker) { d.Plan(new(time.Duration)); d.HookEndsIn(0) }, state{0, true, true}},
		"an early hook":       {func(d *Tracker) { d.Plan(new(time.Minute)); d.HookEndsIn(0) }, state{0, false, false}},
		"a second drain":      {func(d *Tracker) { d.Plan(new(time.Minute)); d.Withdraw(); d.Begin() }, state{-1, false, false}},
	} {
		t.Run(name, func(t *testing.T) {
			d := NewTracker(clocktesting.NewFakeClock(time.Unix(1000, 0)))
			d.Begin()
			tc.report(d)
			got := state{-1, d.Terminating(), d.Expired()}
			notice, _ := d.Notice()
			if left, known := d.Left(notice); known {
				got.Seconds = int(left.Seconds())
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}
