package endpoint_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestAwaitStoredResultsReturnsOnceTheyAreStored(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f, q := controlledFlow(t, 1, func(o *endpoint.ProducerOptions) { o.Config.MaxResultBytes = 100 })
		worker, _ := joinDirectly(t, f, "a", func(context.Context, protocol.Delivery) endpoint.Result {
			q.broken.Store(true)
			return endpoint.Result{Outcome: protocol.Confirmed, Output: &protocol.Output{Body: make([]byte, 100)}}
		})
		pass(time.Second)
		var waits, returns atomic.Int64
		for _, bytes := range []int64{99, 100} {
			go func() {
				worker.AwaitStoredResults(t.Context(), bytes, func() { waits.Add(1) })
				returns.Add(1)
			}()
		}
		pass(time.Second)
		gives(t, "waits and returns while writes fail", []int64{1, 1})([]int64{waits.Load(), returns.Load()}, nil)
		q.broken.Store(false)
		pass(time.Minute)
		gives(t, "waits and returns after the write", []int64{1, 2})([]int64{waits.Load(), returns.Load()}, nil)
	})
}
