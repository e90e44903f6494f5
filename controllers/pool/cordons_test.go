package pool

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/workercontrol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// shaky is one worker whose answer to a cordon is lost, and which cannot be reached from then on until the test says so.
type shaky struct {
	Control
	running   int32
	cordoned  bool
	away      error
	questions int
}

func (w *shaky) Status(context.Context, workercontrol.Target) (*protocolv1.WorkerStatus, error) {
	w.questions++
	return &protocolv1.WorkerStatus{Cordoned: w.cordoned, Running: w.running}, w.away
}

func (w *shaky) CordonIfIdle(context.Context, workercontrol.Target) (bool, error) {
	w.cordoned, w.away = true, context.DeadlineExceeded
	return false, w.away
}

func (w *shaky) Uncordon(context.Context, workercontrol.Target) error {
	w.cordoned = false
	return nil
}

func siteOfOne(t *testing.T) (*site, *shaky) {
	t.Helper()
	s, _ := siteWithSidecars(t, 1)
	worker := &shaky{Control: s}
	s.r.Control = worker
	return s, worker
}

func TestASecondDrainHasItsOwnTime(t *testing.T) {
	s, worker := siteOfOne(t)
	worker.running = 1
	uid := s.pods()[0].UID
	for _, replicas := range []int32{0, 1, 0} {
		s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Replicas = &replicas })
		s.settle("packers")
		if pods := s.pods(); len(pods) != 1 || pods[0].UID != uid {
			t.Fatalf("the busy worker is gone at once with %d replicas", replicas)
		}
		s.clock.Step(9 * time.Minute)
	}
	s.clock.Step(time.Minute)
	if s.settle("packers"); len(s.pods()) != 0 {
		t.Error("the second drain does not end")
	}
}

func TestTheDrainOfADeletionThatTheCacheMissesIsNotLifted(t *testing.T) {
	s, worker := siteOfOne(t)
	cached := s.pods()[0]
	evicted := cached.DeepCopy()
	evicted.Finalizers = []string{"example.com/grace"}
	if err := errors.Join(s.c.Update(t.Context(), evicted), s.c.Delete(t.Context(), evicted)); err != nil {
		t.Fatal(err)
	}
	worker.cordoned = true
	plan := Plan{Steps: []Step{{Verb: Undrain, Worker: Worker{Name: cached.Name, pod: &cached}}}}
	if _, err := s.r.apply(t.Context(), s.get("packers"), inheritance{}, plan, s.r.states.getOrCreate("pool-uid")); err != nil || !worker.cordoned {
		t.Errorf("cordoned: %v, %v", worker.cordoned, err)
	}
}

func TestACordonWhoseAnswerWasLostIsLifted(t *testing.T) {
	for name, meanwhile := range map[string]func(*site){
		"by the same operator": func(*site) {},
		"by the next leader":   func(s *site) { s.r.states = newStateStore() },
	} {
		t.Run(name, func(t *testing.T) {
			s, worker := siteOfOne(t)
			asks := func() bool {
				before := worker.questions
				s.reconcile("packers")
				return worker.questions > before
			}
			s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Replicas = new(int32(0)) })
			if s.reconcile("packers"); !worker.cordoned {
				t.Fatal("the worker was not cordoned")
			}
			meanwhile(s)
			s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Replicas = new(int32(1)) })
			if s.reconcile("packers"); asks() {
				t.Error("a worker that does not answer holds up each look")
			}
			worker.away = nil
			s.clock.Step(probeRetry)
			s.reconcile("packers") // its probe is answered
			if s.reconcile("packers"); worker.cordoned {
				t.Error("the one replica stays cordoned")
			}
			if s.reconcile("packers"); asks() {
				t.Error("a worker is asked in a pool at rest")
			}
		})
	}
}

func TestSilentWorkersAreAskedInTurn(t *testing.T) {
	book, now := cordonTracker{}, time.Now()
	workers := make([]Worker, 3*maxConcurrentCalls)
	for i := range workers {
		workers[i] = Worker{UID: strconv.Itoa(i), Started: true}
		book[workers[i].UID] = cordonEntry{needsCheck: true, checkAfter: now.Add(-time.Duration(i) * time.Second)}
	}
	if due := book.due(workers, now); len(due) != maxConcurrentCalls || due[0].UID != workers[len(workers)-1].UID {
		t.Errorf("due are %v, want the last %d", due, maxConcurrentCalls)
	}
}
