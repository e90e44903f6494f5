//go:build crash

package crash

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/test/prober"
)

const (
	batchClients = 12
	// The first rows of a batch share a strict key. The first of them and the next row are submitted
	// as expired, so that one needs a replacement and the other a redrive. The remaining rows are
	// sent only once, whether or not an answer comes.
	keyedRows, redrivenRow, batchRows = 3, 3, 24
	retryPause                        = 100 * time.Millisecond
)

// TestBatchesSurviveKills kills producers and their database while clients submit, close, correct and
// redrive batches. Half of those have a final step.
func TestBatchesSurviveKills(t *testing.T) { killUnderBatches(t, 0) }

// killUnderBatches takes the batchLedger's retention.
func killUnderBatches(t *testing.T, retention time.Duration) {
	t.Helper()
	t.Run("Local", func(t *testing.T) {
		ledger := newBatchLedger(t, retention)
		ctx, bed := newBed(t, Options{Flow: ledger.prepare})
		chaos := &Chaos{Bed: bed, Say: t.Logf}
		ledger.run(ctx, t, bed, func(ctx context.Context) error {
			return chaos.Run(ctx, Schedule(*seed, *length, 2**every, Weights{{KillActive, 9}, {KillEverything, 1}}))
		})
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		ledger := newBatchLedger(t, retention)
		ctx, bed, server, _ := newSharedBed(t, ledger.prepare)
		chaos := &Chaos{Bed: bed, Say: t.Logf, Database: restarts(server)}
		weights := Weights{{KillActive, 12}, {KillStandby, 4}, {KillDatabase, 3}, {KillEverything, 1}}
		ledger.run(ctx, t, bed, func(ctx context.Context) error { return chaos.Run(ctx, Schedule(*seed, *length, 2**every, weights)) })
	})
}

// batchLedger submits batches, and keeps what it has sent and what the flow has said.
type batchLedger struct {
	load       *prober.Load // only for its address and credentials
	callback   string
	calledBack sync.Map // of completion, and of jobCallback
	// retention is that of the results, or 0 for the default, which outlasts the run. With a short one,
	// every batch has a final step, because nothing else keeps its results for a check.
	retention time.Duration
	// stepURL and a batch's name make the payload of its final step. byName has each *batchRecord with a step.
	stepURL string
	byName  sync.Map
	// unanswered counts the rows that were stored although their only request had no answer.
	unanswered atomic.Int64
}

// completion is what a batch or its callback says when no job is left to run.
type completion struct {
	Batch  string              `json:"batch"`
	Total  int64               `json:"total"`
	Counts jobjson.BatchCounts `json:"counts"`
}

// jobCallback is what the callback of a job says.
type jobCallback struct {
	ID    string `json:"id"`
	State string `json:"state"`
}

// batchRecord is the ledger's entry for one batch.
type batchRecord struct {
	name        string
	rows        [batchRows]prober.Job
	answered    [batchRows]bool
	closedWith  int64 // jobs
	completions []completion
	// step is the answer to the first submission of the final step, if the batch has one.
	step storedJob
	// seen has what each run of the step has read, as resultsOf returns it.
	mu   sync.Mutex
	seen []map[string]string
}

type storedJob struct {
	ID       string `json:"id"`
	Sequence int64  `json:"sequence"`
}

func newBatchLedger(t *testing.T, retention time.Duration) *batchLedger {
	t.Helper()
	l := &batchLedger{retention: retention}
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var c struct {
			completion
			jobCallback
		}
		if err := json.NewDecoder(r.Body).Decode(&c); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		l.calledBack.Store(c.completion, true)
		l.calledBack.Store(c.jobCallback, true)
	}))
	t.Cleanup(receiver.Close)
	l.callback = receiver.URL
	steps := httptest.NewServer(http.HandlerFunc(l.readAsStep))
	t.Cleanup(steps.Close)
	l.stepURL = steps.URL + "/"
	return l
}

func (l *batchLedger) prepare(flow *v1alpha1.WorkPullingFlow) {
	prober.UseFeatures(flow, l.callback)
	flow.Spec.Callback.Events = v1alpha1.CallbackEventsBatches
	flow.Spec.Results.RetentionSeconds = int32(l.retention / time.Second)
}

// run works on batches while the faults last, and checks each again after a last kill.
func (l *batchLedger) run(ctx context.Context, t *testing.T, bed *Bed, faults func(context.Context) error) {
	t.Helper()
	l.load = bed.Load(0)
	ctx, cancel := context.WithTimeout(ctx, *length+settleLimit)
	defer cancel()
	var records [batchClients][]*batchRecord
	var clients sync.WaitGroup
	var enough atomic.Bool
	for c := range records {
		clients.Go(func() {
			for n := 0; !enough.Load(); n++ {
				b := &batchRecord{name: fmt.Sprintf("client%d-%d", c, n)}
				if err := l.work(ctx, b, c%4 == 0, c%2 == n%2 || l.retention > 0); err != nil {
					t.Errorf("batch %s: %v", b.name, err)
					return
				}
				records[c] = append(records[c], b)
			}
		})
	}
	err := faults(ctx)
	enough.Store(true)
	clients.Wait()
	if err := errors.Join(err, bed.replaceActive(ctx)); err != nil {
		t.Fatal(err)
	}
	ledgers, err := prober.ReadLedgers(bed.Ledgers())
	if err != nil {
		t.Fatal(err)
	}
	all, runs := slices.Concat(records[:]...), prober.Runs(ledgers)
	for _, b := range all {
		var membersErr error
		if l.retention == 0 { // otherwise the batch has gone with its results
			membersErr = l.checkMembers(ctx, b)
		}
		if err := errors.Join(membersErr, l.checkCallbacks(ctx, b), b.checkOrder(runs), b.checkFinalStep(runs)); err != nil {
			t.Errorf("batch %s: %v", b.name, err)
		}
	}
	for _, line := range bed.Node.Deaths() {
		t.Errorf("a process ended by itself: %s", line)
	}
	t.Logf("seed %d: %d batches, %d jobs that ran, %d stored without an answer", *seed, len(all), len(runs), l.unanswered.Load())
}

// work takes a batch through two completions. If the replacement names the batch, that has to close
// again by itself.
func (l *batchLedger) work(ctx context.Context, b *batchRecord, replaceByName, finalStep bool) error {
	for i := range b.rows {
		// The app returns the hash of the payload as the result of a job whose id has a "+".
		b.rows[i] = prober.Job{EventID: fmt.Sprintf("%s+%d", b.name, i), Payload: fmt.Append(nil, b.name, " row ", i)}
		header := b.header(i)
		header.Set("Workpulling-Batch", b.name)
		if finalStep {
			header.Set("Workpulling-Fan-Out", "true")
		}
		if i == 0 || i == redrivenRow {
			header.Set("Workpulling-Expires", "2020-01-01T00:00:00Z")
		}
		submit := func() error { return l.ask(ctx, http.MethodPost, "jobs", header, b.rows[i].Payload, nil) }
		if i > redrivenRow && !finalStep { // a fan-out has all its members before it closes
			b.answered[i] = submit() == nil
			continue
		}
		if err := repeat(ctx, submit); err != nil {
			return err
		}
		b.answered[i] = true
	}
	closeBatch := l.closeBatch
	if finalStep {
		closeBatch = l.submitFinalStep
		l.byName.Store(b.name, b)
	}
	if err := repeat(ctx, func() error { return closeBatch(ctx, b) }); err != nil {
		return err
	}
	b.rows[0].Payload = fmt.Append(nil, b.name, " corrected")
	header := b.header(0)
	header.Set("Workpulling-Replace", "true")
	if replaceByName {
		header.Set("Workpulling-Batch", b.name)
	}
	replace := func() error { return l.ask(ctx, http.MethodPost, "jobs", header, b.rows[0].Payload, nil) }
	if err := l.change(ctx, b.rows[0], prober.StateDeadLettered, replace); err != nil {
		return err
	}
	if err := l.awaitCompletion(ctx, b, 1); err != nil {
		return err
	}
	if l.retention > 0 {
		return l.holdPastRetention(ctx, b)
	}
	redrive := func() error { return l.ask(ctx, http.MethodPost, "batches/"+b.name+"/redrive", nil, nil, nil) }
	if err := l.change(ctx, b.rows[redrivenRow], prober.StateDeadLettered, redrive); err != nil {
		return err
	}
	if err := l.awaitCompletion(ctx, b, 0); err != nil || !finalStep {
		return err
	}
	if err := l.awaitFinalStep(ctx, b); err != nil {
		return err
	}
	return repeat(ctx, func() error { return l.submitFinalStep(ctx, b) }) // as a parent's next attempt may
}

func (b *batchRecord) header(row int) http.Header {
	header := eventHeader(b.rows[row], "row")
	if row < keyedRows {
		header.Set("Workpulling-Key", b.name)
	}
	return header
}

func (l *batchLedger) closeBatch(ctx context.Context, b *batchRecord) error {
	var closed jobjson.Batch
	err := l.ask(ctx, http.MethodPost, "batches/"+b.name+"/close", nil, nil, &closed)
	if err == nil {
		b.closedWith = closed.Total
	}
	return err
}

// change waits until a job is in a state, and sends a request that ends that state. It repeats the
// request only if that had no effect, so the flow has to complete one that a kill has interrupted.
func (l *batchLedger) change(ctx context.Context, job prober.Job, from string, request func() error) error {
	sent := false
	return repeat(ctx, func() error {
		switch state, err := l.stateOf(ctx, job); {
		case err != nil:
			return err
		case state == from:
			sent = true
			return request()
		case !sent:
			return fmt.Errorf("%w: %s is %s, not %s", errTryAgain, job.EventID, state, from)
		}
		return nil
	})
}

// awaitCompletion checks the counts of the first answer that calls the batch complete.
func (l *batchLedger) awaitCompletion(ctx context.Context, b *batchRecord, deadLetters int64) error {
	var got jobjson.Batch
	if err := repeat(ctx, func() error {
		got = jobjson.Batch{}
		if err := l.ask(ctx, http.MethodGet, "batches/"+b.name, nil, nil, &got); err != nil || got.State == "complete" {
			return err
		}
		if got.State == "open" && got.Total > b.closedWith { // a request without an answer has arrived late
			_ = l.closeBatch(ctx, b)
		}
		return fmt.Errorf("%w: it is %s with %s", errTryAgain, got.State, got.Counts)
	}); err != nil {
		return err
	}
	b.completions = append(b.completions, completion{b.name, got.Total, got.Counts})
	if want := (jobjson.BatchCounts{Confirmed: got.Total - deadLetters, DeadLettered: deadLetters}); got.Counts != want {
		return fmt.Errorf("it is complete with %s, want %s", got.Counts, want)
	}
	return nil
}

// checkMembers compares a batch with the jobs that the queue has stored under its name.
func (l *batchLedger) checkMembers(ctx context.Context, b *batchRecord) error {
	want := map[string]string{}
	for i, row := range &b.rows {
		if !b.answered[i] {
			err := repeat(ctx, func() error { return l.ask(ctx, http.MethodGet, pathOf(row), nil, nil, nil) })
			if errors.Is(err, errNotFound) {
				continue
			}
			if err != nil {
				return err
			}
			l.unanswered.Add(1)
		}
		want[row.MessageID()] = successOf(row)
	}
	var got map[string]string
	if err := repeat(ctx, func() (err error) {
		got, err = l.resultsOf(ctx, b)
		return err
	}); err != nil {
		return err
	}
	if diff := cmp.Diff(want, got); diff != "" {
		return fmt.Errorf("states and results (-want +got)\n%s", diff)
	}
	if err := l.awaitCompletion(ctx, b, 0); err != nil {
		return err
	}
	if total := b.completions[len(b.completions)-1].Total; total != int64(len(want)) {
		return fmt.Errorf("it counts %d jobs, want %d", total, len(want))
	}
	return nil
}

// resultsOf returns the state and the result of each member, by its id.
func (l *batchLedger) resultsOf(ctx context.Context, b *batchRecord) (map[string]string, error) {
	var page jobjson.BatchResults
	err := l.ask(ctx, http.MethodGet, "batches/"+b.name+"/results", nil, nil, &page)
	results := map[string]string{}
	for _, r := range page.Items {
		results[r.ID] += r.State + " " + r.Result + r.Error
	}
	return results, err
}

func successOf(row prober.Job) string { return prober.StateConfirmed + " " + row.SHA256() }

func (l *batchLedger) checkCallbacks(ctx context.Context, b *batchRecord) error {
	return repeat(ctx, func() error {
		for _, c := range b.completions {
			if _, ok := l.calledBack.Load(c); !ok {
				return fmt.Errorf("%w: no callback for the completion with %s", errTryAgain, c.Counts)
			}
		}
		return nil
	})
}

// checkOrder checks that no job of the key began before its predecessor had succeeded.
func (b *batchRecord) checkOrder(runs map[string][]prober.Run) error {
	for i := 1; i < keyedRows; i++ {
		earlier, later := runs[b.rows[i-1].MessageID()], runs[b.rows[i].MessageID()]
		if len(later) == 0 || !slices.ContainsFunc(earlier, func(r prober.Run) bool { return r.Good() && r.Ended <= later[0].Began }) {
			return fmt.Errorf("row %d ran as %+v, and its predecessor in the key as %+v", i, later, earlier)
		}
	}
	return nil
}

func pathOf(job prober.Job) string { return "jobs/" + url.PathEscape(job.MessageID()) }

func (l *batchLedger) stateOf(ctx context.Context, job prober.Job) (string, error) {
	var found jobjson.Job
	err := l.ask(ctx, http.MethodGet, pathOf(job), nil, nil, &found)
	return found.State, err
}

var (
	errTryAgain = errors.New("not yet")
	errNotFound = errors.New("not found")
)

// repeat tries again while the error is errTryAgain.
func repeat(ctx context.Context, try func() error) error {
	for {
		err := try()
		if !errors.Is(err, errTryAgain) {
			return err
		}
		if prober.Pause(ctx, retryPause); ctx.Err() != nil {
			return err
		}
	}
}

// ask sends one request to the flow. The error is errTryAgain if the flow was unavailable.
func (l *batchLedger) ask(ctx context.Context, method, path string, header http.Header, body []byte, answer any) error {
	request, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(l.load.Jobs, "jobs")+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if header != nil {
		request.Header = header.Clone()
	}
	request.Header.Set("Authorization", "Bearer "+l.load.Token())
	response, err := l.load.Client.Do(request)
	if err != nil {
		return fmt.Errorf("%w: %w", errTryAgain, err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch status := response.StatusCode; {
	case err != nil, status == http.StatusTooManyRequests, status >= http.StatusInternalServerError:
		return fmt.Errorf("%w: %s %s: %d %s", errTryAgain, method, path, status, text)
	case status == http.StatusNotFound:
		return fmt.Errorf("%w: %s %s: %s", errNotFound, method, path, text)
	case status >= http.StatusBadRequest:
		return fmt.Errorf("%s %s: %d %s", method, path, status, text)
	case answer == nil:
		return nil
	}
	return json.Unmarshal(text, answer)
}
