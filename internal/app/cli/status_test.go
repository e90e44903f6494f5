package cli

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/client"
)

func TestStatusText(t *testing.T) {
	got := describeFlow(flowStatus{
		Rates: &client.Rates{Stored: 0.5, Confirmed: 12.3, SecondsToEmpty: 200},
		Name:  "orders", Namespace: "shop", State: "Running", Queue: "Local", Counts: &client.Counts{Running: 3, Runnable: 2400},
		Pools: []client.Pool{
			{Name: "packers", Desired: 2, Ready: 1, Draining: 1},
			{Name: "spares", Autoscaling: client.ReplicaRange{MaxReplicas: 20}, Scaling: "the first job that waits wakes the pool"},
		},
		Live: &client.Live{
			WaitSeconds: 61, Totals: client.Totals{Stored: 2500, Confirmed: 97},
			Workers: []client.Worker{
				{Name: "packers-a", Connected: true, Draining: true, Slots: 4, Busy: 3, Jobs: []client.RunningJob{
					{ID: "ann|1", Seconds: 7, Progress: client.Progress{Percent: 40, Message: "\x1b[2J\n"}},
				}},
				{Name: "packers-b", Connected: true, Slots: 4, Idle: 4},
			},
			Sources: []client.Source{{Name: "sqs", State: "Reading", SetAside: 2, SetAsideMessage: "too large"}},
		},
	}, "OK: Jobs are moving.\n")
	want := `OK: Jobs are moving.

Flow:           orders in namespace shop
State:          Running, Local queue
Jobs:           3 running, 2400 runnable, 0 blocked, 0 scheduled
Dead letters:   0
Per second:     0.5 stored, 12 succeeded, 0 failed
Empty in:       about 3m20s
Longest wait:   61s
Since start:    2500 stored, 97 succeeded

POOL      READY   DRAINING   MIN   MAX   SCALING
packers   1/2     1
spares    0/0                0     20    the first job that waits wakes the pool

WORKER      STATE      BUSY   JOB        FOR   PROGRESS
packers-a   draining   3/4    ann|1      7s    40% \x1b[2J
                              (2 more)
packers-b   idle       0/4

SOURCE   STATE     AT THE BROKER   SET ASIDE   MESSAGE
sqs      Reading   unknown         2           too large
`
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestStatusBeforeTheLoadShowsLoweredLimitsAndNoFigures(t *testing.T) {
	got := summarizeFlow(flowStatus{
		Rates: &client.Rates{},
		Name:  "orders", State: "Loading", Live: &client.Live{LoweredLimits: []string{"of payloads", "of results"}},
	})
	want := `Flow:    orders
State:   Loading
Limit:   of payloads
Limit:   of results
`
	if diff := cmp.Diff(want, got.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestWatchFitsTheScreen(t *testing.T) {
	if got, want := fitScreen("1234\n12345\n1\n2\n3\n", 4, 6), "1234\n12345\n1\n…\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
