package waits

import (
	"slices"
	"testing"
)

func TestReportsKeepTheOrderOfTheReasons(t *testing.T) {
	reported := []Reason{
		Slot, Prefetched, StartTime, Backoff, Delay, Spared, Withheld, Oversize, Unplaced, Suspect, Claim,
		KeyBusy, KeyDead, KeyFailing, Expiry, Recovery, Ownership, Concurrency, Rate,
	}
	for position, why := range reported {
		if int(why) != position {
			t.Errorf("%q is at %d, and reports have it at %d", why.Meaning().Text, why, position)
		}
	}
}

func TestEveryReasonHasAPhaseAndATextOfItsOwn(t *testing.T) {
	seen := map[string]bool{"": true}
	for why := range Reasons {
		m := why.Meaning()
		if !slices.Contains([]string{Scheduled, Blocked, Runnable}, m.Phase) || seen[m.Text] {
			t.Errorf("reason %d has the row %+v", why, m)
		}
		seen[m.Text] = true
	}
}
