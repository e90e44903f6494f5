//go:build crash

package crash

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/workpulling/workpulling/test/prober"
)

// countedRun is a run, and how long the producer had to count it against names and limits.
type countedRun struct {
	prober.Run
	id    string
	until prober.Moment
}

// counts is false for a run that reached the app only after its sidecar's death.
func (r countedRun) counts() bool { return r.until > r.Began }

// finalRuns waits until the flow is empty, and returns all runs in the order of their starts.
func (b *Bed) finalRuns(ctx context.Context, t *testing.T) (all []countedRun) {
	t.Helper()
	b.awaitIdle(ctx, t)
	ledgers, err := prober.ReadLedgers(b.Ledgers())
	if err != nil {
		t.Fatal(err)
	}
	pasts := b.Node.Pasts()
	for id, runs := range prober.Runs(ledgers) {
		for _, run := range runs {
			all = append(all, countedRun{Run: run, id: id, until: countsUntil(run, pasts[run.Worker])})
		}
	}
	slices.SortFunc(all, func(a, b countedRun) int { return cmp.Compare(a.Began, b.Began) })
	for _, line := range b.Node.Deaths() {
		t.Errorf("a process ended by itself: %s", line)
	}
	return all
}

// countsUntil applies the limits in docs/design/scheduling.md: a run may stop counting when its worker is
// killed or its timeout passes. That timeout begins before the app sees the job.
func countsUntil(run prober.Run, past prober.Past) prober.Moment {
	until := cmp.Or(run.Ended, prober.Now())
	if surelyInTime := prober.Moment(prober.HandlerTimeout * 3 / 4); until > run.Began+surelyInTime {
		until = run.Began + surelyInTime
	}
	for _, life := range slices.Backward(past.Sidecars) {
		if life.From <= run.Began {
			return min(until, cmp.Or(life.To, until))
		}
	}
	return until
}

// runsOf returns the runs whose payload's hash is among the keys.
func runsOf[V any](all []countedRun, payloads map[string]V) (runs []countedRun) {
	for _, run := range all {
		if _, ok := payloads[run.SHA256]; ok {
			runs = append(runs, run)
		}
	}
	return runs
}

// checkApart takes runs in the order of their starts, and checks that no two count at once.
func checkApart(runs []countedRun) error {
	var last countedRun
	for _, run := range runs {
		if !run.counts() {
			continue
		}
		if run.Began < last.until {
			return fmt.Errorf("%+v started during %+v", run, last)
		}
		last = run
	}
	return nil
}
