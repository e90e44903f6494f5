package report

import (
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/test/bench/internal/trial"
)

func TestScaleIsWritten(t *testing.T) {
	memory := []trial.Memory{{Process: "producer-0", Own: 3 << 20, Mapped: 5 << 20}}
	document := Scale{
		Command: "bench -backlogs 1000",
		Backlogs: []BacklogResult{{System: "direct-local", Backlog: 1000, Figures: trial.BacklogFigures{
			Fill:   trial.Leg{Jobs: 1000, JobsPerSecond: 2000, CPUPerJob: 7 * time.Microsecond, Memory: memory},
			Steady: trial.Leg{Memory: memory}, Drain: trial.Leg{Memory: memory},
		}}},
		Soaks: []SoakResult{{System: "direct-memory", Rate: 2000, Slice: time.Minute, Window: time.Hour, Figures: trial.SoakFigures{
			Jobs: 4000, Slices: []trial.Slice{{Jobs: 4000, P50: time.Millisecond, P99: 2 * time.Millisecond, Memory: memory}},
			Flatness: []trial.Flatness{{Process: "producer-0", Second: 10 << 20, Last: 12 << 20}},
		}}},
	}
	out := document.Backlog() + document.Soak() + document.Timeline()
	for _, want := range []string{
		"`bench -backlogs 1000` at commit",
		"| direct-local | 1,000 | fill | 2,000 | 7.0 µs | 3.0 MiB |\n",
		"direct-memory handled 4,000 jobs at 2,000 per second, with a deduplication window of 1h0m0s.",
		"direct-memory in parts of 1m0s:",
		"| 1 | 4,000 | 1.0 ms | 2.0 ms | 0 µs | 3.0 MiB | 5.0 MiB |\n",
		"| producer-0 | 10 MiB | 12 MiB | NOT flat |\n",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the document misses %q:\n%s", want, out)
		}
	}
}
