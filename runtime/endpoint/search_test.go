package endpoint

import (
	"testing"
	"time"
)

func TestASearchPausesInProportionToTheFlow(t *testing.T) {
	const worked = 4 * time.Millisecond
	for jobs, want := range map[uint64]time.Duration{0: 0, 5: time.Millisecond, 10_000: 20 * time.Millisecond} {
		if got := searchPause(worked, jobs); got != want {
			t.Errorf("after %d jobs, it pauses for %v, want %v", jobs, got, want)
		}
	}
}
