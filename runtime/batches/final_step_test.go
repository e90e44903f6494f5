package batches

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

const mayStep = waits.FinalStepPrefix + may

// runNow plays the producer's RunNow, and counts its calls.
func (f *flow) runNow(_ context.Context, ref queue.JobRef, _ string) error {
	f.releases.Add(1)
	f.apply(queue.Batch{Reschedules: []queue.Reschedule{{JobRef: ref, NotBefore: time.Now()}}})
	return nil
}

// storeStep does the first two of the three writes that give a batch its final step.
func (f *flow) storeStep() {
	known, err := f.Link(f.t.Context(), submission("ann", "may", false))
	f.must(err)
	if known == nil {
		f.storeStepJob()
	}
}

func (f *flow) storeStepJob() {
	f.apply(queue.Batch{Stores: []queue.StoreRequest{{
		Job:      protocol.Job{MessageID: mayStep, Payload: []byte("x")},
		Schedule: &protocol.Schedule{Held: true},
	}}})
	f.apply(queue.Batch{Accepts: []queue.JobRef{f.ref(mayStep)}})
}

func (f *flow) submitStep() {
	f.storeStep()
	f.must(f.Seal(f.t.Context(), may, Submission{}, Job{MessageID: mayStep, StoreSeq: f.ref(mayStep).StoreSeq, Digest: 7}))
}

// fanOut submits members as the SDKs do, and returns the ids of those that it had to store.
func (f *flow) fanOut(ids ...string) (stored []string, err error) {
	s := submission("ann", "may", false, ids...)
	s.FanOut, s.StepFollows, s.Cancellations = true, true, new(int64)
	intent, err := f.Announce(f.t.Context(), s)
	if err != nil {
		return nil, err
	}
	var jobs []Job
	for _, id := range ids {
		if _, known := intent.Known[id]; !known {
			jobs = append(jobs, f.store("ann", id, false))
		}
	}
	return idsOf(jobs), intent.Finish(f.t.Context(), jobs, false)
}

func (f *flow) linked() bool { return f.begin(f.t.Context()).get(linkKey(may)) != nil }

// unnoticed does something while no tracker runs.
func (f *flow) unnoticed(do func()) {
	f.stop()
	do()
	f.start()
}

func TestFinalSteps(t *testing.T) {
	end := func(state string) func(*flow) {
		return func(f *flow) {
			f.submitStep()
			f.move(state, "b")
			f.pass(time.Second)
		}
	}
	fail, succeed := end(queue.StatusDeadLettered), end(queue.StatusConfirmed)
	heldBy := func(state string) []HeldStep {
		return []HeldStep{{Batch: may, Sequence: 3, Hold: Hold{Member: Member{ID: "b", Sequence: 2, State: state, Digest: 7}}}}
	}
	for name, c := range map[string]struct {
		do       func(*flow)
		releases int64
		held     []HeldStep
		// ended is the state of a step that has ended, and whose link is therefore gone.
		ended string
	}{
		"an unfinished member": {do: (*flow).submitStep},
		"all have succeeded":   {do: succeed, releases: 1},
		"a dead letter":        {do: fail, held: heldBy(queue.StatusDeadLettered)},
		"a cancelled member":   {do: end(queue.StatusCancelled), held: heldBy(queue.StatusCancelled)},
		"a dropped member":     {do: func(f *flow) { fail(f); f.move(queue.StatusDropped, "b") }, held: heldBy(queue.StatusDropped)},
		"a redriven member":    {do: func(f *flow) { fail(f); f.move(queue.StatusStored, "b") }},
		"a member with an unknown outcome": {held: heldBy(StatusUnknown), do: func(f *flow) {
			f.submitStep()
			f.unnoticed(func() { f.move(queue.StatusCancelled, "b"); f.forget() })
		}},
		"a corrected member": {releases: 1, do: func(f *flow) {
			end(queue.StatusCancelled)(f)
			f.submit("", true, "b")
			f.move(queue.StatusConfirmed, "b")
		}},
		"a step that a person has released": {releases: 1, do: func(f *flow) { fail(f); f.must(f.runNow(f.t.Context(), f.ref(mayStep), "")) }},
		"a cancelled step":                  {do: func(f *flow) { fail(f); f.move(queue.StatusCancelled, mayStep) }, ended: queue.StatusCancelled},
		"a step that is a dead letter":      {releases: 1, do: func(f *flow) { succeed(f); f.move(queue.StatusDeadLettered, mayStep) }},
		"a dropped step": {releases: 1, ended: queue.StatusDropped, do: func(f *flow) {
			succeed(f)
			f.move(queue.StatusDeadLettered, mayStep)
			f.move(queue.StatusDropped, mayStep)
		}},
		"a step that has succeeded": {releases: 1, ended: queue.StatusConfirmed, do: func(f *flow) { succeed(f); f.move(queue.StatusConfirmed, mayStep) }},
		"a step that has succeeded and was forgotten before a crash": {releases: 1, ended: queue.StatusConfirmed, do: func(f *flow) {
			succeed(f)
			f.unnoticed(func() { f.move(queue.StatusConfirmed, mayStep); f.forget() })
		}},
		"a step that ends on a full queue": {releases: 1, ended: queue.StatusConfirmed, do: func(f *flow) {
			succeed(f)
			f.q.full.Store(true)
			f.move(queue.StatusConfirmed, mayStep)
		}},
		"a repeat of a forgotten step": {releases: 1, ended: queue.StatusConfirmed, do: func(f *flow) {
			succeed(f)
			f.move(queue.StatusConfirmed, mayStep)
			f.pass(time.Second)
			f.forget()
			f.storeStep()
		}},
		"an end before a crash": {releases: 1, do: func(f *flow) {
			f.submitStep()
			f.unnoticed(func() { f.move(queue.StatusConfirmed, "b") })
		}},
		"a repeat after the release": {releases: 1, do: func(f *flow) { succeed(f); f.submitStep() }},
		"a crash before the seal": {releases: 1, do: func(f *flow) {
			f.storeStep()
			f.unnoticed(func() { f.move(queue.StatusConfirmed, "b") })
		}},
		"a surplus member, and a crash before the seal": {held: []HeldStep{{Batch: may, Sequence: 3, Hold: Hold{Surplus: 1}}}, do: func(f *flow) {
			_, err := f.Link(f.t.Context(), Submission{Owner: "ann", Name: "may", Listed: new(int64(1))})
			f.must(err)
			f.storeStepJob()
			f.unnoticed(func() { f.move(queue.StatusConfirmed, "b") })
		}},
		"a held step outlasts the jobs of its batch": {held: heldBy(queue.StatusCancelled), do: func(f *flow) {
			end(queue.StatusCancelled)(f)
			f.forget()
			f.trimResults()
			f.pass(2 * openLifetime)
		}},
		"a batch that is gone": {held: []HeldStep{{Batch: may, Sequence: 3}}, do: func(f *flow) {
			f.submitStep()
			f.unnoticed(func() {
				f.must(f.q.WriteMetadata(f.t.Context(), f.epoch, []queue.Metadata{{Key: batchKey(1)}, {Key: nameKey(may)}}, nil))
			})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withFlow(t, func(f *flow) {
				f.submit("may", false, "a", "b")
				f.move(queue.StatusConfirmed, "a")
				c.do(f)
				f.pass(time.Second)
				if got := f.releases.Load(); got != c.releases || f.linked() != (c.ended == "") || f.Lagging() {
					f.t.Errorf("%d releases, linked %t and lagging %t; want %d, %t and false", got, f.linked(), f.Lagging(), c.releases, c.ended == "")
				}
				if diff := cmp.Diff(c.held, f.HeldSteps()); diff != "" {
					f.t.Errorf("held steps (-want +got)\n%s", diff)
				}
				if c.ended == "" {
					return
				}
				if step, err := f.Step(f.t.Context(), f.get(may)); err != nil || step.State != c.ended {
					f.t.Errorf("the step is %q with the error %v, want %q", step.State, err, c.ended)
				}
			})
		})
	}
}

func TestAFanOutLosesNoMemberAndRepeatsNone(t *testing.T) {
	forgotten := func(f *flow) {
		f.move(queue.StatusConfirmed, "a")
		f.move(queue.StatusCancelled, "b")
		f.pass(time.Second)
		f.forget()
	}
	cancel := func(f *flow) { f.must(f.StopSubmitters(f.t.Context(), may)) }
	for name, c := range map[string]struct {
		before  func(*flow)
		members []string
		stored  []string
		err     error
	}{
		"forgotten members":               {before: forgotten, members: []string{"a", "b", "c"}, stored: []string{"c"}},
		"a batch that was closed by hand": {before: func(f *flow) { f.close(may) }, members: []string{"b", "c"}, stored: []string{"c"}},
		"a repeat in a sealed batch":      {before: func(f *flow) { f.submitStep(); forgotten(f) }, members: []string{"b", "a"}},
		"a new member of a sealed batch":  {before: (*flow).submitStep, members: []string{"a", "c"}, err: ErrSealed},
		"a repeat in a cancelled batch":   {before: cancel, members: []string{"a", "b"}},
		"a new member after a cancel":     {before: cancel, members: []string{"a", "c"}, err: ErrCancelled},
		"a batch that release 0.7 has closed for its step": {members: []string{"c"}, err: ErrSealed, before: func(f *flow) {
			f.close(may)
			f.storeStepJob()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withFlow(t, func(f *flow) {
				_, err := f.fanOut("a", "b")
				f.must(err)
				c.before(f)
				stored, err := f.fanOut(c.members...)
				if !errors.Is(err, c.err) || !slices.Equal(stored, c.stored) {
					f.t.Errorf("stored %q with the error %v, want %q and %v", stored, err, c.stored, c.err)
				}
				if size, want := f.get(may).Size, int64(2+len(c.stored)); size != want {
					f.t.Errorf("the batch has %d members, want %d", size, want)
				}
			})
		})
	}
}

func TestResultsAreNeededFromTheFirstMemberUntilTheStepHasEnded(t *testing.T) {
	for name, end := range map[string]func(*flow){
		"the step succeeds":    func(f *flow) { f.submitStep(); f.pass(time.Second); f.move(queue.StatusConfirmed, mayStep) },
		"the step never comes": func(f *flow) { f.pass(openLifetime) },
	} {
		t.Run(name, func(t *testing.T) {
			withFlow(t, func(f *flow) {
				expect := func(needed map[string]string) {
					f.t.Helper()
					got, err := f.Needed(f.t.Context(), []string{"a", "other"})
					f.must(err)
					if diff := cmp.Diff(needed, got); diff != "" {
						f.t.Errorf("(-want +got)\n%s", diff)
					}
				}
				f.submit("june", false, "other")
				expect(map[string]string{})
				_, err := f.fanOut("a")
				f.must(err)
				f.move(queue.StatusConfirmed, "a", "other")
				f.unnoticed(func() { f.pass(time.Hour) })
				expect(map[string]string{"a": may})
				end(f)
				f.pass(2 * sweepEvery)
				expect(map[string]string{})
			})
		})
	}
}

func TestACancelledBatchRefusesItsFinalStep(t *testing.T) {
	withFlow(t, func(f *flow) {
		f.submit("may", false, "a")
		f.must(f.StopSubmitters(f.t.Context(), may))
		if _, err := f.Link(f.t.Context(), Submission{Owner: "ann", Name: "may", Cancellations: new(int64)}); !errors.Is(err, ErrCancelled) {
			f.t.Errorf("the error is %v, want %v", err, ErrCancelled)
		}
	})
}

func TestABatchWithoutItsStepIsReportedUntilItIsResumedOrCancelled(t *testing.T) {
	for name, resolve := range map[string]func(*flow){
		"the step is stored": (*flow).submitStep,
		"more members come":  func(f *flow) { _, err := f.fanOut("b"); f.must(err) },
		"it is cancelled":    func(f *flow) { f.must(f.StopSubmitters(f.t.Context(), may)) },
	} {
		t.Run(name, func(t *testing.T) {
			withFlow(t, func(f *flow) {
				expect := func(when, want string) {
					if got, _ := f.IncompleteBatch(); got != want {
						f.t.Errorf("%s, the incomplete batch is %q, want %q", when, got, want)
					}
				}
				_, err := f.fanOut("a")
				f.must(err)
				f.move(queue.StatusConfirmed, "a")
				f.pass(time.Second)
				expect("at first", "")
				f.pass(2 * time.Minute)
				expect("after two minutes", may)
				f.unnoticed(func() {})
				f.pass(time.Second)
				expect("after a restart", may)
				resolve(f)
				f.pass(time.Second)
				expect("in the end", "")
			})
		})
	}
}

func TestABatchRemembersThatItsStepWasReleasedEarly(t *testing.T) {
	for member, want := range map[string]int64{queue.StatusDeadLettered: 1, queue.StatusConfirmed: 0} {
		withFlow(t, func(f *flow) {
			f.submit("may", false, "a", "b")
			f.submitStep()
			f.move(queue.StatusConfirmed, "a")
			f.move(member, "b")
			f.must(f.runNow(f.t.Context(), f.ref(mayStep), ""))
			f.move(queue.StatusConfirmed, mayStep)
			f.pass(time.Second)
			f.move(queue.StatusConfirmed, "b")
			f.pass(time.Second)
			if b := f.get(may); b.ReleasedWithout != want || b.Counts.Confirmed != 2 {
				f.t.Errorf("after a member was %s: released without %d, and %d succeeded; want %d and 2", member, b.ReleasedWithout, b.Counts.Confirmed, want)
			}
		})
	}
}
