//go:build compat

package compat

import (
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/sidecar/running"
)

// forEachRelease runs a test for each version that has a commit in the changelog.
func forEachRelease(t *testing.T, test func(t *testing.T, release string)) {
	releases := matches("(?m)^## (\\S+)\n\nCommit `", string(current.read(t, "CHANGELOG.md")))
	if !slices.Contains(releases, "0.1.0") {
		t.Fatalf("the changelog's releases are %q, without the first", releases)
	}
	for _, release := range releases {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			test(t, release)
		})
	}
}

func TestQueuesOfEveryReleaseOpenWhole(t *testing.T) {
	t.Parallel()
	forEachRelease(t, func(t *testing.T, release string) {
		for _, kind := range queueKinds {
			t.Run(kind, func(t *testing.T) {
				t.Parallel()
				s := unpack(t, release, kind)
				i := s.restore(t)
				if s.hasExports() {
					s.expectSameExports(i)
				}
				s.expectWhole(i)
			})
		}
	})
}

// The exports of Local queues go into PostgreSQL, as in a move.
func TestExportsOfEveryReleaseImportWhole(t *testing.T) {
	t.Parallel()
	forEachRelease(t, func(t *testing.T, release string) {
		if s := unpack(t, release, local); s.hasExports() {
			s.expectWhole(s.importExports(t, postgreSQL))
		}
	})
}

func TestRunningSetsOfEveryReleaseOpenWhole(t *testing.T) {
	t.Parallel()
	forEachRelease(t, func(t *testing.T, release string) {
		file, got, err := running.Open(unpack(t, release, local).path(runningFile))
		must(t, err)
		defer file.Close()
		want := []endpoint.LeftRun{{Flow: "orders", Claim: protocol.Claim{ // as in testdata/running.go
			StoreSeq: 7, MessageID: "running", Attempt: 2, Ticket: protocol.Ticket{1, 2, 3}, State: protocol.ClaimLost,
		}}}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}

// expectSameExports compares all that the queues store, before any producer has opened them.
func (s sample) expectSameExports(i *installation) {
	for _, f := range s.flows {
		if diff := cmp.Diff(s.exported(i.t, f), i.contents(f), cmp.Transformer("summarize", summarize)); diff != "" {
			i.t.Errorf("the export of %s (-release +this tree):\n%s", f.Name, diff)
		}
	}
}

// expectMigratedExports compares the jobs, results and callbacks once a producer has migrated the queues.
// The answers of the API cover the metadata, and what the migration moves from there into the jobs.
func (s sample) expectMigratedExports(i *installation) {
	for _, f := range s.flows {
		want := s.exported(i.t, f)
		diff := cmp.Diff(want, i.contents(f), cmp.Transformer("summarize", summarize),
			cmpopts.IgnoreFields(contents{}, "Cursor", "Metadata"),
			cmpopts.IgnoreFields(queue.Record{}, "Type", "Completion"),
			cmpopts.IgnoreFields(queue.Callback{}, "Type"),
			// A producer accepts what its predecessor had only stored.
			cmpopts.IgnoreFields(queue.Record{}, "Accepted"),
			// A schedule that has come due adds a job.
			cmpopts.IgnoreSliceElements(func(r queue.Record) bool { return r.StoreSeq > want.Cursor }),
		)
		if diff != "" {
			i.t.Errorf("the export of %s after its migration (-release +this tree):\n%s", f.Name, diff)
		}
	}
}

func (i *installation) contents(f *flow) (c contents) {
	must(i.t, i.findQueue(f).Export(i.t.Context(), func(snapshot queue.Snapshot) error {
		c = collectSnapshot(i.t, snapshot)
		return nil
	}))
	return c
}

// expectWhole checks that this tree reports what the release did, and then goes on as the release did.
func (s sample) expectWhole(i *installation) {
	r := i.start()
	for _, f := range s.flows {
		r.expectAnswers(f)
		r.expectSchedules(f)
		r.expectRepeats(f, s.repeatable(f))
	}
	r.stop(os.Interrupt)
	if s.hasExports() {
		s.expectMigratedExports(i)
	}

	i.callbacks.accept()
	r = i.start(i.appPools(confirmAll, s.flows...)...)
	for _, f := range s.flows {
		r.expectMerges(f)
		r.finishJobs(f)
		i.expectDeliveries(f)
		r.expectBatchesComplete(f)
		if s.hasExports() {
			for _, callback := range s.exported(i.t, f).Callbacks {
				r.eventually(func() bool { return i.callbacks.hasAccepted(callback.MessageID) }).
					Should(gomega.BeTrue(), "the callback of %s", callback.MessageID)
			}
		}
	}
}

func (r *run) expectAnswers(f *flow) {
	// A producer answers while it still checks its batches and waits for its earlier workers.
	deadline := time.Now().Add(30 * time.Second)
	for _, path := range slices.Sorted(maps.Keys(f.Answers)) {
		var diff string
		r.eventually(func() bool {
			got, err := r.answer(f, path)
			must(r.t, err)
			recorded := f.Answers[path]
			diff = cmp.Diff(projectOnto(recorded, recorded), projectOnto(recorded, got))
			return diff == "" || time.Now().After(deadline)
		}).Should(gomega.BeTrue())
		if diff != "" {
			r.t.Errorf("GET %s/%s (-release +this tree):\n%s", f.Name, path, diff)
		}
	}
	for _, path := range f.Erased {
		if got, err := r.answer(f, path); statusOf(err)/100 != 4 {
			r.t.Errorf("GET %s/%s finds what was erased: %v, %v", f.Name, path, got, err)
		}
	}
}

// expectSchedules also holds for a schedule that has come due since. Its periods must then still count
// from the recorded time, whereas a producer that lost its state would count from now.
func (r *run) expectSchedules(f *flow) {
	for n, want := range f.Schedules {
		r.eventually(func() []schedule { return r.schedules(f) }).Should(gomega.HaveEach(gomega.HaveField("Next", gomega.Not(gomega.BeZero()))))
		got := r.schedules(f)[n]
		if time.Now().After(want.Next) {
			if got.Next.Sub(want.Next)%schedulePeriods[want.Name] != 0 {
				r.t.Errorf("schedule %s is due at %v, which is no whole number of periods after %v", want.Name, got.Next, want.Next)
			}
			continue
		}
		r.eventually(func() schedule { return r.schedules(f)[n] }).Should(gomega.BeComparableTo(want))
	}
}

// repeatable leaves out what 0.1.0 digested differently: jobs with options, events with a quoted
// header, and events with Base64 data but no content type.
func (s sample) repeatable(f *flow) []*submission {
	if s.release != "0.1.0" {
		return f.Submissions
	}
	return slices.DeleteFunc(slices.Clone(f.Submissions), func(job *submission) bool {
		hasOptions := job.Header.Get("Workpulling-Key") != ""
		return hasOptions || strings.Contains(job.ID, "-quoted") || strings.HasSuffix(job.ID, "-base64")
	})
}

func (r *run) expectRepeats(f *flow, submissions []*submission) {
	for _, s := range submissions {
		if got := r.post(f, s); got.New || got.ID != s.ID || got.Sequence != s.Sequence {
			r.t.Errorf("the repeat of job %s of %s, number %d, was answered %+v", s.ID, f.Name, s.Sequence, got)
		}
	}
}

// expectMerges checks that this tree computes the unique names that the release has stored.
func (r *run) expectMerges(f *flow) {
	if len(f.Merges) == 0 {
		return
	}
	// No call merges until the producer has given up on its earlier workers, and the other jobs wait for that too.
	others := *f
	others.Unfinished = slices.DeleteFunc(slices.Clone(f.Unfinished), func(id string) bool {
		return slices.ContainsFunc(f.Merges, func(s *submission) bool { return s.ID == id })
	})
	r.finishJobs(&others)
	for _, s := range f.Merges {
		if got := r.post(f, s); got.New || got.ID != s.ID {
			r.t.Errorf("a unique call with the name of job %s of %s was answered %+v", s.ID, f.Name, got)
		}
	}
}

// expectDeliveries checks that each unfinished job has run once, and no other job of the sample.
func (i *installation) expectDeliveries(f *flow) {
	// A schedule that has come due adds a job.
	got := slices.DeleteFunc(i.deliveries(confirmAll, f), func(d delivery) bool { return f.Answers[jobPath(d.ID)] == nil })
	for _, want := range f.Deliveries {
		if n := slices.IndexFunc(got, func(d delivery) bool { return d.ID == want.ID }); n >= 0 {
			// This tree may send more headers.
			maps.DeleteFunc(got[n].Header, func(name, _ string) bool { return want.Header[name] == "" })
		}
	}
	byID := cmpopts.SortSlices(func(a, b delivery) bool { return a.ID < b.ID })
	if diff := cmp.Diff(f.Deliveries, got, byID, cmpopts.EquateEmpty()); diff != "" {
		i.t.Errorf("what the app of %s received (-release +this tree):\n%s", f.Name, diff)
	}
	var order []string
	for _, d := range got {
		if slices.Contains(f.Ordered, d.ID) {
			order = append(order, d.ID)
		}
	}
	if !slices.Equal(order, f.Ordered) {
		i.t.Errorf("the jobs of %s ran in the order %q, want %q", f.Name, order, f.Ordered)
	}
}

type batch struct {
	Name, State string
	Total       int
	Counts      struct{ Stored, Confirmed, DeadLettered, Dropped, Cancelled int }
}

func (r *run) batches(f *flow) []batch {
	return decode[struct{ Items []batch }](r.t, r.call(f, http.MethodGet, "batches")).Items
}

// expectBatchesComplete closes the batches, whose jobs have ended, and checks that they count each outcome.
func (r *run) expectBatchesComplete(f *flow) {
	if f.Answers["batches"] == nil {
		return
	}
	for _, b := range r.batches(f) {
		r.call(f, http.MethodPost, "batches/"+b.Name+"/close")
	}
	r.eventually(func() []batch {
		return slices.DeleteFunc(r.batches(f), func(b batch) bool {
			ended := b.Counts.Confirmed + b.Counts.DeadLettered + b.Counts.Dropped + b.Counts.Cancelled
			return b.State == "complete" && ended == b.Total
		})
	}).Should(gomega.BeEmpty())
}
