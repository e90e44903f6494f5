package endpoint_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
)

const longRetention = 10 * time.Minute

// extendWindow keeps ids with their results, and for taskWindow at least.
func extendWindow(maxBytes int64) func(*endpoint.ProducerOptions) {
	return func(o *endpoint.ProducerOptions) {
		o.Results = queue.ResultBounds{MaxAge: longRetention, MaxBytes: maxBytes}
		o.Config.DeduplicationWindow = taskWindow
		o.Config.ExtendedWindow = o.Results
		o.Config.History.Inputs = true
	}
}

// storeEach stores one job a second, whose input has about that many bytes.
func (f taskFlow) storeEach(from, to, inputBytes int, headers ...string) (refs []queue.JobRef) {
	for i := from; i < to; i++ {
		refs = append(refs, f.store(fmt.Sprint(i), append(headers, "ce-padding="+strings.Repeat("x", inputBytes))...))
		<-time.After(time.Second)
	}
	return refs
}

// kept counts the ids and the results that the queue has of the first n jobs. It fails for a result without its id.
func (f taskFlow) kept(n int) (ids, results int) {
	f.t.Helper()
	for i := range n {
		_, hasID, err := f.queue.Lookup(f.t.Context(), fmt.Sprint(i))
		f.must(err)
		_, hasResult, err := f.queue.ReadResult(f.t.Context(), fmt.Sprint(i))
		f.must(err)
		if hasID {
			ids++
		}
		if hasResult {
			results++
		}
		if hasResult && !hasID && f.options.Config.ExtendedWindow.MaxAge > 0 {
			f.t.Errorf("job %d has its result, but would run again", i)
		}
	}
	return ids, results
}

func (f taskFlow) restart() {
	f.stop()
	f.start(f.t)
	<-time.After(3 * time.Second)
}

func TestAnIDStaysAsLongAsItsResult(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := startTaskFlow(t, extendWindow(1<<20))
		f.storeEach(0, 3, 10)
		<-time.After(longRetention / 2)
		f.restart()
		<-time.After(longRetention/2 - 20*time.Second)
		if ids, results := f.kept(3); ids != 3 || results != 3 {
			t.Errorf("just within the retention, %d ids and %d results are kept", ids, results)
		}
		<-time.After(30 * time.Second)
		if ids, results := f.kept(3); ids != 0 || results != 0 {
			t.Errorf("after the retention, %d ids and %d results are kept", ids, results)
		}
	})
}

func TestAnExplicitWindowEndsBeforeTheResultAndEvictsNoneForInputs(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := startTaskFlow(t, extendWindow(64<<10))
		f.options.Config.ExtendedWindow = queue.ResultBounds{}
		f.producer.Reconfigure(f.options.Config)
		f.storeEach(0, 50, 3000)
		<-time.After(2 * taskWindow)
		if ids, results := f.kept(50); ids != 0 || results != 50 {
			t.Errorf("%d ids and %d results are kept", ids, results)
		}
	})
}

func TestTheOldestJobsMakeRoom(t *testing.T) {
	const maxBytes, jobs = 100 << 10, 300
	const idsFit = maxBytes / queue.ResultOverhead
	for name, c := range map[string]struct {
		inputBytes int
		// fit is how many of the jobs have room for more than their ids.
		fit int
	}{
		"for results": {inputBytes: 5000, fit: maxBytes / queue.ResultOverhead}, // such an input is not kept
		"for inputs":  {inputBytes: 3500, fit: maxBytes / (3500 + queue.ResultOverhead)},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				f := startTaskFlow(t, extendWindow(maxBytes))
				for from := 0; from < jobs; from += 20 { // no producer sees enough jobs to fill the room
					f.restart()
					f.storeEach(from, from+20, c.inputBytes)
					<-time.After(5 * time.Second)
				}
				<-time.After(2 * taskWindow)
				if f.stats(t).EvictedResults == 0 {
					t.Error("no eviction is reported")
				}
				if window := f.stats(t).ShortenedWindow; window < idsFit*time.Second || window >= longRetention {
					t.Errorf("the window %v is reported", window)
				}
				for range 2 {
					const margin = 10 // a span, and the jobs of one round of compaction
					if ids, results := f.kept(jobs); results < c.fit-margin || results > c.fit || ids < idsFit-margin || ids > idsFit+margin {
						t.Errorf("%d ids and %d results are kept, want about %d and %d", ids, results, idsFit, c.fit)
					}
					f.restart()
					<-time.After(2 * taskWindow)
				}
			})
		})
	}
}

func TestAnIDOutlastsItsEvictedResultForTheMinimumWindow(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := startTaskFlow(t, func(o *endpoint.ProducerOptions) {
			extendWindow(2 * queue.ResultOverhead)(o)
			o.Config.DeduplicationWindow = time.Minute
		})
		f.storeEach(0, 30, 3000)
		<-time.After(20 * time.Second)
		if ids, results := f.kept(30); ids != 30 || results != 2 {
			t.Errorf("%d ids and %d results are kept", ids, results)
		}
	})
}

func TestTheIDsOfCancelledJobsAreBoundedToo(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		const fit = 20
		f := startTaskFlow(t, extendWindow(fit*queue.ResultOverhead))
		for _, ref := range f.storeEach(0, 100, 0, "workpulling-delay=1h") {
			_, err := f.producer.Cancel(t.Context(), ref, "test")
			f.must(err)
			<-time.After(time.Second)
		}
		<-time.After(2 * taskWindow)
		if ids, _ := f.kept(100); ids < fit || ids > fit+10 {
			t.Errorf("%d ids are kept, want about %d", ids, fit)
		}
	})
}

// fanOut is storeEach for the first jobs, as the members of a batch whose final step is to come.
func (f taskFlow) fanOut(n, inputBytes int) {
	members := make([]batches.Job, n)
	for i := range members {
		members[i].MessageID = fmt.Sprint(i)
	}
	submission := batches.Submission{Owner: "shop", Name: "may", FanOut: true, StepFollows: true, Jobs: slices.Clone(members)}
	intent, err := f.producer.Batches().Announce(f.t.Context(), submission)
	f.must(err)
	for i, ref := range f.storeEach(0, n, inputBytes) {
		members[i].StoreSeq = ref.StoreSeq
	}
	f.must(intent.Finish(f.t.Context(), members, false))
}

func TestOnlyTheResultsOfMembersWaitForAFinalStep(t *testing.T) {
	for name, bounds := range map[string]queue.ResultBounds{
		"after the retention": {MaxAge: taskRetention, MaxBytes: 1 << 20},
		"without room":        {MaxAge: 24 * time.Hour, MaxBytes: 12 * (queue.ResultOverhead + 20)},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				f := startTaskFlow(t, func(o *endpoint.ProducerOptions) { o.Results = bounds })
				f.fanOut(10, 0)
				f.storeEach(10, 12, 0)
				<-time.After(11 * time.Minute)
				f.restart()
				f.storeEach(12, 14, 0)
				<-time.After(taskWindow)
				_, members := f.kept(10)
				_, old := f.kept(12)
				if _, all := f.kept(14); members != 10 || old != 10 || all != 12 {
					t.Errorf("%d of the first 10, %d of the first 12 and %d of all 14 results are kept, want 10, 10 and 12", members, old, all)
				}
			})
		})
	}
}

func TestInputsEvictNoResultThatAFinalStepNeeds(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := startTaskFlow(t, extendWindow(64<<10))
		f.fanOut(50, 3500)
		<-time.After(2 * taskWindow)
		if results := f.stats(t).Results.Results; results != 50 {
			t.Errorf("%d of 50 results are kept", results)
		}
		if ids, _ := f.kept(50); ids != 50 || f.hasInput("0") || !f.hasInput("49") {
			t.Errorf("%d ids are kept, the oldest input: %v, the newest: %v", ids, f.hasInput("0"), f.hasInput("49"))
		}
	})
}

func (f taskFlow) hasInput(id string) bool {
	job, _, err := f.queue.Inspect(f.t.Context(), id)
	f.must(err)
	return slices.ContainsFunc(job.History, func(a queue.Attempt) bool { return a.Input.Exists() })
}

func TestLargeJobsDoNotMakeTheFlowForgetIDs(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		const jobs = 100
		f := startTaskFlow(t, extendWindow(64<<10))
		f.storeEach(0, jobs, 3500)
		for range 2 {
			<-time.After(2 * taskWindow)
			if ids, results := f.kept(jobs); ids != jobs || results > 20 || f.hasInput("0") || f.stats(t).ShortenedWindow != 0 {
				t.Errorf("%d ids and %d results are kept, the oldest input: %v; the window is %v", ids, results, f.hasInput("0"), f.stats(t).ShortenedWindow)
			}
			f.restart()
		}
		<-time.After(longRetention)
		if ids, _ := f.kept(jobs); ids != 0 {
			t.Errorf("after the retention, %d ids are kept", ids)
		}
	})
}
