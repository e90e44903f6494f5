//go:build crash

package crash

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/test/prober"
)

const (
	uniqueClients = 8
	// The documents have three delays, each with and without a given name.
	uniqueDocuments = 6
	// callsPerRound is how many calls share a set of names. Only a name's last calls show a missing run.
	callsPerRound = 200
)

// uniqueLength bounds the faults, because each of them is checked with thousands of calls.
const uniqueLength = 2 * time.Minute

// TestUniqueCallsSurviveKills checks that each answered unique call is followed by a run, and that the runs
// of a name keep their order and do not overlap.
func TestUniqueCallsSurviveKills(t *testing.T) { killUnderTasks(t, (*batchLedger).runUnique) }

// killUnderTasks gives run the faults of each queue, which kill producers, workers and the database.
func killUnderTasks(t *testing.T, run func(*batchLedger, context.Context, *testing.T, *Chaos, Weights)) {
	t.Helper()
	t.Run("Local", func(t *testing.T) {
		ledger := newBatchLedger(t, 0)
		ctx, bed := newBed(t, Options{Flow: ledger.prepareTasks})
		run(ledger, ctx, t, &Chaos{Bed: bed, Say: t.Logf}, Weights{{KillActive, 6}, {KillWorker, 3}, {KillEverything, 1}})
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		ledger := newBatchLedger(t, 0)
		ctx, bed, server, _ := newSharedBed(t, ledger.prepareTasks)
		weights := Weights{{KillActive, 10}, {KillStandby, 3}, {KillWorker, 4}, {KillDatabase, 2}, {KillEverything, 1}}
		run(ledger, ctx, t, &Chaos{Bed: bed, Say: t.Logf, Database: restarts(server)}, weights)
	})
}

// prepareTasks makes the flow post the outcome of each job.
func (l *batchLedger) prepareTasks(flow *v1alpha1.WorkPullingFlow) {
	prober.UseFeatures(flow, l.callback)
}

// uniqueCall is a call that was answered. Calls that overlap in time have no order.
type uniqueCall struct {
	prober.Span
	prober.Job
	name string
	// JobID is that of the answer.
	JobID string `json:"id"`
}

func (l *batchLedger) runUnique(ctx context.Context, t *testing.T, chaos *Chaos, weights Weights) {
	t.Helper()
	l.load = chaos.Bed.Load(0)
	ctx, cancel := context.WithTimeout(ctx, *length+settleLimit)
	defer cancel()
	var number atomic.Int64
	calls := callUnderFaults(ctx, t, chaos, weights, func() (uniqueCall, error) {
		defer prober.Pause(ctx, 10*time.Millisecond)
		return l.callUnique(ctx, int(number.Add(1)))
	})
	runs := chaos.Bed.finalRuns(ctx, t)
	byName, jobs := map[string][]uniqueCall{}, map[string]bool{}
	for _, call := range calls {
		byName[call.name] = append(byName[call.name], call)
		jobs[call.JobID] = true
	}
	for name, calls := range byName {
		if err := checkName(calls, runs); err != nil {
			t.Errorf("name %s: %v", name, err)
		}
	}
	if len(jobs) >= len(calls) {
		t.Error("no call was merged")
	}
	t.Logf("seed %d: %d calls, %d names, %d jobs", *seed, len(calls), len(byName), len(jobs))
}

// callUnderFaults repeats call in several clients while the faults last, and returns all results.
func callUnderFaults[T any](ctx context.Context, t *testing.T, chaos *Chaos, weights Weights, call func() (T, error)) []T {
	t.Helper()
	var results [uniqueClients][]T
	var clients sync.WaitGroup
	var enough atomic.Bool
	for c := range results {
		clients.Go(func() {
			for !enough.Load() {
				result, err := call()
				if err != nil {
					t.Error(err)
					return
				}
				results[c] = append(results[c], result)
			}
		})
	}
	err := chaos.Run(ctx, Schedule(*seed, min(*length, uniqueLength), 2**every, weights))
	enough.Store(true)
	clients.Wait()
	if err != nil || t.Failed() {
		t.Fatal("the calls have stopped: ", err)
	}
	return slices.Concat(results[:]...)
}

// callUnique repeats one request until it is answered.
func (l *batchLedger) callUnique(ctx context.Context, number int) (uniqueCall, error) {
	document := number % uniqueDocuments
	call := uniqueCall{From: prober.Now(), EventID: fmt.Sprint("call", number), name: fmt.Sprintf("%d-%d", number/callsPerRound, document)}
	header := eventHeader(call.Job, "index")
	if named := document%2 == 0; named {
		call.Payload = []byte(call.EventID)
		header.Set("Workpulling-Unique", "name="+call.name)
	} else {
		call.Payload = []byte(call.name)
		header.Set("Workpulling-Unique", "true")
	}
	delay := document / 2 * 100
	if delay > 0 {
		header.Set("Workpulling-Delay", fmt.Sprintf("%dms", delay))
	}
	if delay > 100 { // not for all, because a strict key alone keeps its jobs apart
		header.Set("Workpulling-Key", fmt.Sprint(document))
	}
	err := repeat(ctx, func() error { return l.ask(ctx, http.MethodPost, "jobs", header, call.Payload, &call) })
	call.To = prober.Now()
	return call, err
}

func eventHeader(job prober.Job, task string) http.Header {
	return http.Header{"Ce-Specversion": {"1.0"}, "Ce-Id": {job.EventID}, "Ce-Source": {prober.Source}, "Ce-Type": {task}}
}

// checkName compares the calls of one name with the runs of their payloads.
func checkName(calls []uniqueCall, all []countedRun) error {
	called := map[string]prober.Span{} // by payload: from its first call to its last answer
	for _, call := range calls {
		span := cmp.Or(called[call.SHA256()], call.Span)
		called[call.SHA256()] = prober.Span{From: min(span.From, call.From), To: max(span.To, call.To)}
	}
	runs := runsOf(all, called)
	for _, call := range calls {
		follows := func(r countedRun) bool { return r.Began >= call.From && called[r.SHA256].To >= call.From }
		if !slices.ContainsFunc(runs, follows) {
			return fmt.Errorf("no run with the arguments of %s or later ones follows that call at %+v, answered with %s", call.EventID, call.Span, call.JobID)
		}
	}
	for i, run := range runs {
		for _, earlier := range runs[:i] {
			if run.counts() && called[run.SHA256].To < called[earlier.SHA256].From {
				return fmt.Errorf("%+v started after %+v, whose call was newer", run, earlier)
			}
		}
	}
	return checkApart(runs)
}
