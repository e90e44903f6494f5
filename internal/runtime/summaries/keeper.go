package summaries

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/workpulling/workpulling/internal/runtime/store"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// recentJobs is how many summaries stay in memory, whether or not they are stored.
	recentJobs = 4096
	// maxUnwritten bounds the summaries that wait for a slow or full queue. Further ones are not stored.
	maxUnwritten = 20_000
	// maxUnsettled is how long a summary waits for its job's end to become durable.
	maxUnsettled = 10 * time.Minute
	// page is how many summaries one operation of the queue handles.
	page = 500
)

// Keeper holds the summaries of one flow. It is safe for concurrent use, except that Flush and Sweep
// each need a single caller.
type Keeper struct {
	queue store.Store

	mu        sync.Mutex // guards the fields of this group
	recent    []Summary  // indexed by the sequence modulo recentJobs
	unwritten map[int64]Summary
	written   int // since the latest sweep

	sweptTo int64 // the next sweep continues after this sequence
}

// NewKeeper returns a keeper that stores summaries in q.
func NewKeeper(q store.Store) *Keeper {
	return &Keeper{queue: q, recent: make([]Summary, recentJobs), unwritten: map[int64]Summary{}}
}

// Add remembers a job that is about to end. If durable is set, a Flush stores the summary.
func (k *Keeper) Add(s Summary, durable bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.recent[uint64(s.Seq)%recentJobs] = s
	if durable && len(k.unwritten) < maxUnwritten {
		k.unwritten[s.Seq] = s
	}
}

// Flush stores the summaries of the jobs that have ended, and reports whether others are left.
func (k *Keeper) Flush(ctx context.Context, epoch queue.Epoch, now time.Time) (more bool, _ error) {
	k.mu.Lock()
	seqs := slices.Collect(maps.Keys(k.unwritten))
	k.mu.Unlock()
	slices.Sort(seqs)
	for part := range slices.Chunk(seqs, page) {
		done, err := k.write(ctx, epoch, now, part)
		if errors.Is(err, errors.ErrUnsupported) {
			done = part
		} else if err != nil {
			return true, err
		}
		more = more || len(done) < len(part)
		k.mu.Lock()
		for _, seq := range done {
			delete(k.unwritten, seq)
		}
		k.written += len(done)
		k.mu.Unlock()
	}
	return more, nil
}

// write returns the sequences that need no further write.
func (k *Keeper) write(ctx context.Context, epoch queue.Epoch, now time.Time, seqs []int64) (done []int64, _ error) {
	infos, err := k.queue.DescribeJobs(ctx, seqs)
	if err != nil {
		return nil, err
	}
	var changes []queue.Metadata
	for i, seq := range seqs {
		k.mu.Lock()
		s := k.unwritten[seq]
		k.mu.Unlock()
		info := &infos[i]
		if info.JobRef == s.Ref() { // otherwise a very short deduplication window has passed
			s.addInfo(info)
		}
		if Settled(info.Status) {
			changes = append(changes, s.encode())
		} else if now.Sub(s.EndedAt.Time()) < maxUnsettled {
			continue
		}
		done = append(done, seq)
	}
	if len(changes) == 0 {
		return done, nil
	}
	return done, k.queue.WriteMetadata(ctx, epoch, changes, nil)
}

// Settled reports whether the queue has dropped the headers of a job with that status.
func Settled(status string) bool {
	return status != queue.StatusStored && status != queue.StatusDeadLettered
}
