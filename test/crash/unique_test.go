//go:build crash

package crash

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/workpulling/workpulling/test/prober"
)

const uniqueClients, uniqueDocuments = 8, 3

// uniqueLength bounds the faults, because each of them is checked with thousands of calls.
const uniqueLength = 2 * time.Minute

// TestUniqueCallsSurviveKills checks that each answered unique call is followed by a run, while
// producers, workers and the database are killed.
func TestUniqueCallsSurviveKills(t *testing.T) {
	t.Run("Local", func(t *testing.T) {
		ledger := newBatchLedger(t, 0)
		ctx, bed := newBed(t, Options{Flow: ledger.prepare})
		ledger.runUnique(ctx, t, &Chaos{Bed: bed, Say: t.Logf}, Weights{{KillActive, 6}, {KillWorker, 3}, {KillEverything, 1}})
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		ledger := newBatchLedger(t, 0)
		ctx, bed, server, _ := newSharedBed(t, ledger.prepare)
		weights := Weights{{KillActive, 10}, {KillStandby, 3}, {KillWorker, 4}, {KillDatabase, 2}, {KillEverything, 1}}
		ledger.runUnique(ctx, t, &Chaos{Bed: bed, Say: t.Logf, Database: restarts(server)}, weights)
	})
}

// uniqueCall is a call, and the job that it was answered with.
type uniqueCall struct {
	began prober.Moment
	ID    string `json:"id"`
}

func (l *batchLedger) runUnique(ctx context.Context, t *testing.T, chaos *Chaos, weights Weights) {
	t.Helper()
	l.load = chaos.Bed.Load(0)
	ctx, cancel := context.WithTimeout(ctx, *length+settleLimit)
	defer cancel()
	var calls [uniqueClients][]uniqueCall
	var clients sync.WaitGroup
	var enough atomic.Bool
	for c := range calls {
		clients.Go(func() {
			for n := 0; !enough.Load(); n++ {
				call, err := l.callUnique(ctx, fmt.Sprintf("client%d+%d", c, n), n%uniqueDocuments)
				if err != nil {
					t.Error(err)
					return
				}
				calls[c] = append(calls[c], call)
				prober.Pause(ctx, 10*time.Millisecond)
			}
		})
	}
	err := chaos.Run(ctx, Schedule(*seed, min(*length, uniqueLength), 2**every, weights))
	enough.Store(true)
	clients.Wait()
	if err != nil {
		t.Fatal(err)
	}
	all := slices.Concat(calls[:]...)
	var runs map[string][]prober.Run
	err = repeat(ctx, func() error {
		ledgers, err := prober.ReadLedgers(chaos.Bed.Ledgers())
		runs = prober.Runs(ledgers)
		if i := slices.IndexFunc(all, func(c uniqueCall) bool { return len(runs[c.ID]) == 0 }); i >= 0 && err == nil {
			return fmt.Errorf("%w: %s has not run", errTryAgain, all[i].ID)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, call := range all {
		if first := runs[call.ID][0]; first.Began < call.began {
			t.Errorf("a call was answered with %s, which had started %s earlier", call.ID, time.Duration(call.began-first.Began))
		}
	}
	if len(runs) >= len(all) {
		t.Error("no call was merged")
	}
	t.Logf("seed %d: %d calls, %d jobs", *seed, len(all), len(runs))
}

// callUnique repeats one request until it is answered. The first document's jobs have no delay.
func (l *batchLedger) callUnique(ctx context.Context, id string, document int) (uniqueCall, error) {
	header := http.Header{"Ce-Specversion": {"1.0"}, "Ce-Id": {id}, "Ce-Source": {prober.Source}, "Ce-Type": {"index"}}
	header.Set("Workpulling-Unique", "true")
	header.Set("Workpulling-Key", fmt.Sprint(document))
	if document > 0 {
		header.Set("Workpulling-Delay", fmt.Sprintf("%dms", 100*document))
	}
	call := uniqueCall{began: prober.Now()}
	err := repeat(ctx, func() error { return l.ask(ctx, http.MethodPost, "jobs", header, fmt.Append(nil, document), &call) })
	return call, err
}
