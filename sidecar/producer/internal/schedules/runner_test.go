package schedules

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/occurrences"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// After its runner dies, each producer goes on running jobs and forgetting ids, as an older release would.
func TestKillsNeitherRepeatNorSkip(t *testing.T) {
	for seed := range uint64(11) { // an occurrence has five writes, and so ten places for a kill
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				f := newFlow(t)
				random := rand.New(rand.NewPCG(seed, 0))
				for second := 0; second < 102; second += 3 {
					f.until(second)
					left := 2 + random.IntN(12)
					switch second {
					case 39: // the first occurrence
						left = int(seed)
					case 99:
						left = 100
					}
					f.step = func() error {
						left--
						if left < 0 {
							return errors.New("killed")
						}
						return nil
					}
					if second > 0 {
						f.stop()
					}
					f.start(schedule{Name: "sweep", EverySec: 40})
					f.addWorker()
				}
				f.until(110)
				f.stored("00:40 01:20")
				f.shows("confirmed", "")
				f.leavesNothing()
			})
		})
	}
}

func suspension(intake delivery.SetIntake, state string) func(*flow) {
	return func(f *flow) {
		f.addWorker()
		f.producer.SetIntake(intake)
		f.until(90)
		f.shows(state, "")
		f.producer.SetIntake(running)
		f.until(105)
		f.stored("00:20 01:40")
	}
}

func refusedMetadata(cause error) func(*flow) {
	return func(f *flow) {
		f.addWorker()
		f.queue.refusal.Store(&cause)
		f.until(90)
		f.shows("", cause.Error())
		f.queue.refusal.Store(nil)
		f.until(105)
		f.stored("00:20 01:40")
	}
}

// Each case begins one second after sweep was added, without a worker.
func TestPromises(t *testing.T) {
	for name, run := range map[string]func(*flow){
		"suspend":         suspension(delivery.SetIntake{}, ""),
		"suspendDispatch": suspension(delivery.SetIntake{Open: true}, "stored"),
		"a full queue":    refusedMetadata(queue.ErrFull),
		"an outage": func(f *flow) {
			f.stop()
			f.until(90)
			f.start(sweep)
			f.addWorker()
			f.until(105)
			f.stored("00:20 01:40")
		},
		"an outage with a waiting job": func(f *flow) {
			f.until(25)
			f.stop()
			f.until(85)
			f.start(sweep)
			f.addWorker()
			f.until(105)
			f.stored("00:20 01:40")
		},
		"a long run": func(f *flow) {
			f.takes.Store(28)
			f.addWorker()
			f.until(47)
			f.stored("00:20")
			f.shows("stored", "is unfinished")
			f.takes.Store(0)
			f.until(65)
			f.stored("00:20 00:40 01:00")
			f.shows("confirmed", "")
		},
		"a cancellation": func(f *flow) {
			f.until(25)
			page, err := f.producer.JobsToCancel(f.Context(), endpoint.JobQuery{})
			f.must(err)
			_, err = f.producer.Cancel(f.Context(), page.Jobs[0].JobRef, "")
			f.must(err)
			f.until(35)
			f.shows("cancelled", "")
			f.until(45)
			f.stored("00:20 00:40")
		},
		"dead letters and redrives": func(f *flow) {
			f.rejects.Store(true)
			f.addWorker()
			f.until(45)
			f.shows("dead-lettered", "")
			letters, err := f.producer.ListDeadLetters(f.Context(), 0, 2)
			f.must(err)
			f.rejects.Store(false)
			f.takes.Store(1)
			f.must(f.producer.Redrive(f.Context(), letters[1].JobRef, ""))
			f.until(50)
			f.shows("confirmed", "")
			f.takes.Store(20)
			f.must(f.producer.Redrive(f.Context(), letters[0].JobRef, ""))
			f.until(68)
			f.shows("confirmed", letters[0].MessageID)
			f.stored("00:20 00:40")
			f.takes.Store(0)
			f.until(75)
			f.stored("00:20 00:40 01:00")
		},
		"an edit during an outage": func(f *flow) {
			f.until(25)
			f.stop()
			f.start(edited)
			f.until(45)
			f.shows("stored", "")
			f.addWorker()
			f.until(60)
			f.stored("00:20 00:25-edited 00:55")
		},
		"an edit replaces a waiting job once the schedule is valid": func(f *flow) {
			f.until(25)
			f.configure(schedule{Name: "sweep", Cron: "daily"})
			f.until(30)
			f.shows("cancelled", `cron "daily"`)
			f.addWorker()
			f.configure(schedule{Name: "sweep", EverySec: 20, Payload: "new"})
			f.until(35)
			f.shows("confirmed", "")
			f.stored("00:20 00:30-edited")
		},
		"a new payload keeps the times": func(f *flow) {
			f.stop()
			f.until(25)
			f.start(schedule{Name: "sweep", EverySec: 20, Payload: "new"})
			f.addWorker()
			f.until(45)
			f.stored("00:20 00:40")
		},
		"a removal during an outage": func(f *flow) {
			f.until(25)
			f.stop()
			f.start()
		},
		"an edit spares a running job": func(f *flow) {
			f.takes.Store(10)
			f.addWorker()
			f.until(25)
			f.configure(edited)
			f.until(35)
			f.shows("confirmed", "")
		},
		"no backlog and no worker": func(f *flow) {
			f.stop()
			f.config.BacklogJobs = 0
			f.start(sweep)
			f.until(30)
			f.shows("", "")
			asleep := f.runner.Report().WantedSlots
			f.until(90)
			f.shows("", "spec.backlog")
			f.addWorker()
			f.until(105)
			f.stored("00:20 01:40")
			if idle := f.runner.Report().WantedSlots; asleep != 1 || idle != 0 {
				f.Errorf("wanted %d slots and then %d, want 1 and 0", asleep, idle)
			}
		},
		"the clock steps back": func(f *flow) {
			f.addWorker()
			f.until(45)
			f.skew.Store(-40)
			f.until(50)
			f.shows("confirmed", "gone back")
			f.until(105)
			f.stored("00:20 00:40 01:00")
		},
		"an invalid neighbour": func(f *flow) {
			f.configure(schedule{Name: "bad", Cron: "daily"}, sweep)
			f.until(25)
			f.shows("", `cron "daily"`)
			f.stored("00:20")
		},
		"a run on request": func(f *flow) {
			_, err := f.runner.RunNow(f.Context(), "sweep", "a")
			f.must(err)
			if _, err := f.runner.RunNow(f.Context(), "sweep", "b"); !errors.As(err, new(*jobs.Error)) {
				f.Errorf("a second run: %v", err)
			}
			f.addWorker()
			f.until(25)
			f.stop()
			f.start(sweep)
			_, err = f.runner.RunNow(f.Context(), "sweep", "a")
			f.must(err)
			f.stored("manual-a 00:20")
		},
		"a submitter wants the id": func(f *flow) {
			job := protocol.Job{MessageID: occurrences.ID("sweep", "x"), Payload: []byte("x")}
			for _, answer := range f.producer.SubmitBatch(f.Context(), []endpoint.Submission{{Job: job}, {Job: job, Replaces: &protocol.Replacement{}}}) {
				if !errors.Is(answer.Err, protocol.ErrInvalid) {
					f.Errorf("got %+v", answer)
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				f := newFlow(t)
				f.start(sweep)
				f.until(1)
				run(f)
				f.leavesNothing()
			})
		})
	}
}
