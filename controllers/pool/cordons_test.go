package pool

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/workercontrol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

// shaky is one idle worker whose answer to a cordon is lost, and which cannot be reached from then on until the test says so.
type shaky struct {
	Control
	cordoned  bool
	away      error
	questions int
}

func (w *shaky) Status(context.Context, workercontrol.Target) (*protocolv1.WorkerStatus, error) {
	w.questions++
	return &protocolv1.WorkerStatus{Cordoned: w.cordoned}, w.away
}

func (w *shaky) CordonIfIdle(context.Context, workercontrol.Target) (bool, error) {
	w.cordoned, w.away = true, context.DeadlineExceeded
	return false, w.away
}

func (w *shaky) Uncordon(context.Context, workercontrol.Target) error {
	w.cordoned = false
	return nil
}

func TestACordonWhoseAnswerWasLostIsLifted(t *testing.T) {
	for name, meanwhile := range map[string]func(*site){
		"by the same operator": func(*site) {},
		"by the next leader":   func(s *site) { s.r.memory = newMemory() },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, builders.MakePool("packers", "shop", "orders").UID("pool-uid").Replicas(1).Obj())
			s.settle("packers")
			worker := &shaky{Control: s}
			s.r.Control = worker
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
			s.clock.Step(askAgainAfter)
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
	book, now := cordonBook{}, time.Now()
	workers := make([]Worker, 3*asking)
	for i := range workers {
		workers[i].UID = strconv.Itoa(i)
		book[workers[i].UID] = now.Add(-time.Duration(i) * time.Second)
	}
	if due := book.due(workers, now); len(due) != asking || due[0].UID != workers[len(workers)-1].UID {
		t.Errorf("due are %v, want the last %d", due, asking)
	}
}
