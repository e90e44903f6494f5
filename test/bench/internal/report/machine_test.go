package report

import (
	"testing"

	"github.com/prometheus/procfs"
)

func TestStealShareCoversOnlyTheMeasurement(t *testing.T) {
	before := procfs.CPUStat{User: 100, Idle: 100, Steal: 800}
	for name, c := range map[string]struct {
		after procfs.CPUStat
		want  float64
	}{
		"undisturbed":        {procfs.CPUStat{User: 120, Idle: 100, Steal: 800}, 0},
		"a quarter withheld": {procfs.CPUStat{User: 110, System: 3, Idle: 102, Steal: 805}, 0.25},
		"unreadable":         {procfs.CPUStat{}, 0},
	} {
		if got := stealShare(before, c.after); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
