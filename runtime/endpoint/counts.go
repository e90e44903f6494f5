package endpoint

import (
	"cmp"
	"context"
	"sync"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
)

// count takes the unfinished jobs from the Controller's memory, in pages so that dispatch goes on.
func (jq *jobQueries) count(ctx context.Context, jobType string) (jobjson.Counts, error) {
	var stats delivery.Stats
	if err := jq.whileRunning(ctx, func() { stats = jq.controller.Stats() }); err != nil {
		return jobjson.Counts{}, err
	}
	if jobType == "" {
		return countsOfJobs(stats.Jobs, stats.DeadLetters), nil
	}
	if err := jq.queue.require("inspection"); err != nil {
		return jobjson.Counts{}, err
	}
	var unfinished delivery.JobCounts
	var after int64
	for more := true; more; more = after != 0 {
		if err := jq.whileRunning(ctx, func() { after = jq.controller.CountJobs(jobType, after, &unfinished) }); err != nil {
			return jobjson.Counts{}, err
		}
	}
	version := deadLetterVersion{epoch: stats.Epoch, added: stats.DeadLettered, count: stats.DeadLetters}
	deadLetters, err := jq.deadLetterTypes.count(ctx, jq.queue, version, jobType)
	return countsOfJobs(unfinished, deadLetters), queueError("counting dead letters", err)
}

func countsOfJobs(n delivery.JobCounts, deadLetters int64) jobjson.Counts {
	return jobjson.Counts{
		Scheduled: int64(n.Scheduled), Blocked: int64(n.Blocked), Runnable: int64(n.Runnable), Running: int64(n.Running),
		DeadLetters: deadLetters,
	}
}

// deadLetterVersion changes whenever a dead letter is added or removed.
type deadLetterVersion struct {
	epoch queue.Epoch
	added uint64
	count int64
}

// deadLetterTypes counts the dead letters by type. Only the queue knows them, so it reads their
// records once for all types, and again after a change.
type deadLetterTypes struct {
	mu      sync.Mutex
	version deadLetterVersion
	counts  map[string]int64
}

func (d *deadLetterTypes) count(ctx context.Context, q *flowQueue, version deadLetterVersion, jobType string) (int64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.version != version {
		counts, err := readDeadLetterTypes(ctx, q)
		if err != nil {
			return 0, err
		}
		d.version = version
		d.counts = counts
	}
	return d.counts[cloudevents.Clip(jobType)], nil
}

func readDeadLetterTypes(ctx context.Context, q *flowQueue) (map[string]int64, error) {
	counts := map[string]int64{}
	for after := int64(0); ; {
		letters, err := q.ListDeadLetters(ctx, after, maxPage)
		if err != nil || len(letters) == 0 {
			return counts, err
		}
		types, err := q.ReadTypes(ctx, mapped(letters, func(l queue.DeadLetter) int64 { return l.StoreSeq }))
		if err != nil {
			return nil, err
		}
		for _, name := range types {
			counts[cmp.Or(name, cloudevents.DefaultType)]++
		}
		after = letters[len(letters)-1].StoreSeq
	}
}
