package retention

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

var start = time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)

func TestSize(t *testing.T) {
	attempt := func(outcome protocol.Outcome, parts history.Parts) []queue.JobAttempt {
		return []queue.JobAttempt{{Outcome: outcome, Parts: parts}}
	}
	parts := history.Parts{Log: history.Part{Data: make([]byte, 300)}, Input: history.Part{Data: make([]byte, 20)}}
	for name, c := range map[string]struct {
		batch queue.Batch
		want  Sizes
	}{
		"a result":              {queue.Batch{Results: []queue.JobResult{{Body: make([]byte, 8)}}}, Sizes{520, 512}},
		"a log and an input":    {queue.Batch{History: attempt(protocol.Confirmed, parts)}, Sizes{320, 0}},
		"the log of a failure":  {queue.Batch{History: attempt(protocol.Nacked, parts)}, Sizes{}},
		"a cancelled job":       {queue.Batch{Cancels: []queue.Cancel{{Final: true}}}, Sizes{512, 512}},
		"a request to cancel":   {queue.Batch{Cancels: []queue.Cancel{{}}}, Sizes{}},
		"a success without log": {queue.Batch{History: attempt(protocol.Confirmed, history.Parts{})}, Sizes{}},
	} {
		if got := Size(&c.batch); got != c.want {
			t.Errorf("%s counts %+v, want %+v", name, got, c.want)
		}
	}
}

// The jobs after the horizon must fit, and must fill the bound to within a span once any has gone.
func TestTheHorizonKeepsWhatFits(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		bounds := queue.ResultBounds{MaxAge: time.Duration(1+random.IntN(600)) * time.Second, MaxBytes: 1 + random.Int64N(1<<20)}
		largest := 1 + random.Int64N(8000)
		spanLimit := bounds.MaxBytes/spansPerBound + largest
		var usage Usage
		var jobs []Span
		now := start
		for range 1000 {
			now = now.Add(time.Duration(1+random.IntN(1000)) * time.Millisecond)
			jobs = append(jobs, Span{End: now, Bytes: 1 + random.Int64N(largest)})
			before := usage.Horizon
			usage.Add(now, Sizes{Data: jobs[len(jobs)-1].Bytes}, bounds)
			usage.Trim(now, bounds)
			var kept int64
			for _, job := range jobs {
				if now.Sub(job.End) < usage.Age(now, bounds.MaxAge) {
					kept += job.Bytes
				}
			}
			tooEarly := usage.Horizon.After(before) && kept < bounds.MaxBytes-2*spanLimit
			if kept > bounds.MaxBytes || tooEarly || usage.Horizon.Before(before) || len(usage.Spans) > 2*spansPerBound {
				t.Fatalf("seed %d: %d bytes stay within %+v, in %d spans; the horizon moved from %v to %v",
					seed, kept, bounds, len(usage.Spans), before, usage.Horizon)
			}
		}
	}
}

func TestAnEarlierCountGoesFirst(t *testing.T) {
	bounds := queue.ResultBounds{MaxAge: time.Hour, MaxBytes: 100}
	at := func(minute int) time.Time { return start.Add(time.Duration(minute) * time.Minute) }
	var usage Usage
	usage.Add(at(3), Sizes{Data: 40, IDs: 10}, bounds)
	usage.Continue(Usage{Horizon: at(0), Spans: []Span{{at(1), 40}, {at(2), 40}}, IDs: Count{Spans: []Span{{at(2), 20}}}})
	usage.Trim(at(4), bounds)
	want := Usage{Horizon: at(1), Spans: []Span{{at(2), 40}, {at(3), 40}}, IDs: Count{Spans: []Span{{at(2), 20}, {at(3), 10}}}}
	if diff := cmp.Diff(want, usage); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
