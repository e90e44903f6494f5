package harness

import (
	"os"
	"strings"
	"testing"
)

func TestOwnerIsTheActiveProducerWithTheHighestEpoch(t *testing.T) {
	pages := map[string]string{
		"standby": "workpulling_flow_member_active 0\n",
		"loading": "workpulling_flow_member_active 1\nworkpulling_flow_epoch 0\n",
		"stale":   "workpulling_flow_member_active 1\nworkpulling_flow_epoch 3\n",
		"current": "workpulling_flow_member_active 1\nworkpulling_flow_epoch 4\n",
	}
	scrape := func(name string) (Metrics, error) {
		if name == "paused" {
			return nil, os.ErrDeadlineExceeded
		}
		return ReadMetrics(strings.NewReader(pages[name]))
	}
	for _, tt := range []struct {
		producers string
		owner     string
		epoch     uint64
	}{
		{"standby paused", "", 0},
		{"loading standby", "loading", 0},
		{"stale current standby", "current", 4},
		{"current stale loading", "current", 4},
		{"stale paused", "stale", 3},
	} {
		if owner, epoch := Owner(strings.Fields(tt.producers), scrape); owner != tt.owner || epoch != tt.epoch {
			t.Errorf("%s: got %q with epoch %d, want %q with epoch %d", tt.producers, owner, epoch, tt.owner, tt.epoch)
		}
	}
}
