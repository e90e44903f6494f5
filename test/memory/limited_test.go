//go:build crash

package memory

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// limitedTask has a rate, because its concurrency holds back no job with a value of its own.
var limitedTask = protocol.Task{Name: "book", Concurrency: 1, Per: "account", StartsPerSecond: 1}

// maxWantedSlots is far above what the rate admits, and far below the number of jobs.
const maxWantedSlots = 100

// TestAMillionLimitedJobsFit fills a producer with the default limit, and kills it once.
func TestAMillionLimitedJobsFit(t *testing.T) {
	own := ownCgroup(t)
	for name, unique := range map[string]bool{"values": false, "values-and-names": true} {
		t.Run(name, func(t *testing.T) {
			r := newRun(t, own, 512*mib, scenario{
				queue: "Local", jobs: 1_000_000, payload: 1, submitters: 4,
				streamApp: true, concurrency: 8, limited: true, unique: unique,
			})
			r.hold = func() {}
			flow := r.newProducer(0)
			kill := r.start(flow)
			r.startWorker(0, []pod{flow})
			r.runOtherJob(flow, "first") // the producer then knows the limits
			r.fillLimited(flow)
			r.checkLimited(flow, "filled")
			kill()
			r.start(flow)
			r.checkLimited(flow, "restarted")
		})
	}
}

func (r *run) limitedJob(number int) protocol.Job {
	id := strconv.Itoa(number)
	headers := map[string]string{cloudevents.TypeHeader: limitedTask.Name, protocol.HeaderKey: id}
	if r.unique {
		headers[protocol.HeaderUnique] = "true"
	}
	return protocol.Job{MessageID: id, Headers: headers, Payload: fmt.Appendf(nil, `{"account":%d}`, number)}
}

func (r *run) fillLimited(flow pod) {
	began := time.Now()
	var submitters sync.WaitGroup
	each := r.jobs / r.submitters
	for i := range r.submitters {
		submitters.Go(func() { produce(r, flow, i*each, each) })
	}
	submitters.Wait()
	r.t.Logf("%d jobs stored in %s; some had to be sent again for lack of memory: %t",
		r.jobs, time.Since(began).Round(time.Second), r.full.Load())
	r.must(context.Cause(r.ctx))
}

// runOtherJob submits a job of a task without limits, and returns when it has started.
func (r *run) runOtherJob(flow pod, id string) {
	before := r.handled.Load()
	r.postUntilStored(flow, "text/plain", id, r.content, 1)
	r.retry(func() bool { return r.handled.Load() > before })
	r.must(context.Cause(r.ctx))
}

// checkLimited checks that jobs of both tasks start while the others wait and ask for few slots.
func (r *run) checkLimited(flow pod, stage string) {
	began := time.Now()
	r.runOtherJob(flow, stage)
	r.t.Logf("%s: another task's job started within %s", stage, time.Since(began).Round(time.Millisecond))
	var wanted, waiting int
	before := r.limitedStarts.Load()
	r.retry(func() bool {
		started := r.limitedStarts.Load() > before
		metrics := scrape(flow.Metrics)
		wanted = max(wanted, field(metrics, "workpulling_flow_wanted_slots"))
		waiting = field(metrics, "workpulling_flow_backlog_jobs")
		return started && waiting > 0
	})
	r.must(context.Cause(r.ctx))
	r.t.Logf("%s: a limited job started within %s; %d wait, and the flow wanted at most %d slots",
		stage, time.Since(began).Round(time.Millisecond), waiting, wanted)
	if wanted > maxWantedSlots {
		r.t.Errorf("%s: the flow wanted %d slots, want at most %d", stage, wanted, maxWantedSlots)
	}
	if least := r.jobs - int(patience.Seconds()*limitedTask.StartsPerSecond); waiting < least {
		r.t.Errorf("%s: %d jobs wait, want at least %d", stage, waiting, least)
	}
}
