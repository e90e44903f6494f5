package endpoint_test

import (
	"context"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/settings"
	"github.com/workpulling/workpulling/runtime/transport"
)

// withDeletedPods is an Authenticator that knows of deleted pods.
type withDeletedPods struct {
	transport.Authenticator
	deleted []string
}

func (a withDeletedPods) DeletedPods(context.Context, []string) ([]string, error) {
	return a.deleted, nil
}

func TestHowLongANewProducerWaitsForAnAbsentWorker(t *testing.T) {
	deadline := fastConfig().Deadline
	for name, tc := range map[string]struct {
		listening, want time.Duration
		deleted         []string
		inProcess       bool
	}{
		"a new address":               {want: settings.DiscoveryDelay + deadline},
		"a standby's known address":   {listening: time.Minute, want: deadline},
		"a worker in the old process": {inProcess: true, want: deadline},
		"a deleted pod":               {deleted: []string{"absent"}},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				f, workers, started := newPipedFlow(t, memoryQueue(t)), newCrew(), make(chan struct{})
				hang := func(ctx context.Context, _ protocol.Delivery) endpoint.Result {
					started <- struct{}{}
					<-ctx.Done()
					return endpoint.Result{Outcome: protocol.Nacked}
				}
				f.start(t)
				var leave func()
				if tc.inProcess {
					_, leave = joinDirectly(t, f, "absent", hang)
				} else {
					_, leave = workers.join(t, f, "absent", hang)
				}
				submit(t, f, 0, 1)
				<-started
				f.stop()
				leave()

				began := time.Now()
				f.options.ListeningSince = began.Add(-tc.listening)
				f.options.Authenticator = withDeletedPods{f.tokens, tc.deleted}
				f.start(t)
				workers.join(t, f, "other", hang)
				<-started
				if got := time.Since(began).Round(time.Second); got != tc.want {
					t.Errorf("the job started again after %v, want %v", got, tc.want)
				}
			})
		})
	}
}
