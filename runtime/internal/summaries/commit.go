package summaries

import (
	"context"
	"sync/atomic"

	"github.com/workpulling/workpulling/runtime/queue"
)

// Commit has the summaries of the jobs that one Apply or Drop may end. It travels in the context,
// because the interfaces between a producer and its queue are released. Its summaries never change,
// so a write may use them after its caller has stopped waiting.
type Commit struct {
	bySeq map[int64]*Summary
	taken atomic.Bool
}

type commitKey struct{}

// With returns a context that offers the summaries to a queue, in place of any earlier ones.
func With(ctx context.Context, summaries []Summary) (context.Context, *Commit) {
	c := &Commit{bySeq: make(map[int64]*Summary, len(summaries))}
	for i := range summaries {
		c.bySeq[summaries[i].Seq] = &summaries[i]
	}
	return context.WithValue(ctx, commitKey{}, c), c
}

// Take returns the summaries of a write, or nil. The caller stores them with that write if it has room.
func Take(ctx context.Context) *Commit {
	c, ok := ctx.Value(commitKey{}).(*Commit)
	if ok {
		c.taken.Store(true)
	}
	return c
}

// Append adds the stored form of a job's summary to changes, if there is one. row is what the queue
// knows about the job.
func (c *Commit) Append(changes []queue.Metadata, row queue.Row) []queue.Metadata {
	known, ok := c.bySeq[row.StoreSeq]
	if !ok {
		return changes
	}
	s := *known
	s.addRow(&row)
	return append(changes, s.encode())
}
