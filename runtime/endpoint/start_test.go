package endpoint_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
)

func TestAWorkerThatConnectsBeforeRunNeedsNoSecondTry(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := newPipedFlow(t, memoryQueue(t))
		var worker *endpoint.Worker
		f.prepared = func(*endpoint.Producer) {
			worker, _ = joinDirectly(t, f, "early", succeed)
			synctest.Wait()
		}
		f.start(t)
		synctest.Wait() // no time passes, so the worker cannot have dialled again
		if status := worker.Status(); !status.Registered {
			t.Errorf("the worker is not registered: %+v", status)
		}
	})
}

func TestRunAnswersMoreEarlyCallsThanItsLoopQueues(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		const calls = 2000
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		answers := make(chan error, calls)
		f := newPipedFlow(t, memoryQueue(t))
		f.prepared = func(p *endpoint.Producer) {
			for range calls {
				go func() {
					_, err := p.Stats(ctx)
					answers <- err
				}()
			}
			synctest.Wait()
		}
		f.start(t)
		for range calls {
			if err := <-answers; err != nil {
				t.Fatal(err)
			}
		}
	})
}
