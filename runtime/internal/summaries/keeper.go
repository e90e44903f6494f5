package summaries

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// Timeout bounds how long an extra operation for types or summaries may hold up a write.
	Timeout = time.Second
	// recentJobs is how many summaries stay in memory, whether or not they are stored.
	recentJobs = 4096
	// maxUnwritten bounds the summaries that wait for their jobs' commits. Further ones may keep only the type.
	maxUnwritten = 20_000
	// page is how many summaries one operation of the queue handles.
	page = 500
)

// Keeper holds the summaries of one flow. It is safe for concurrent use, except that Sweep needs
// a single caller.
type Keeper struct {
	queue queue.FeatureQueue

	mu        sync.Mutex // guards the fields of this group
	recent    []Summary  // indexed by the sequence modulo recentJobs
	unwritten map[int64]Summary
	written   int // since the latest sweep

	sweptTo int64 // the next sweep continues after this sequence
}

// NewKeeper returns a keeper that stores summaries in q.
func NewKeeper(q queue.FeatureQueue) *Keeper {
	return &Keeper{queue: q, recent: make([]Summary, recentJobs), unwritten: map[int64]Summary{}}
}

// Add remembers a job that is about to end. If durable is set, the summary stays until Write stores it.
func (k *Keeper) Add(s Summary, durable bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.recent[uint64(s.Seq)%recentJobs] = s
	if durable && len(k.unwritten) < maxUnwritten {
		k.unwritten[s.Seq] = s
	}
}

// ForgetUnwritten is for a new load of the queue, after which earlier writes are not repeated.
func (k *Keeper) ForgetUnwritten() {
	k.mu.Lock()
	defer k.mu.Unlock()
	clear(k.unwritten)
}

// Write calls end, which ends the jobs in the queue, and has their summaries stored with that write.
// It returns only the error of end.
func (k *Keeper) Write(ctx context.Context, epoch queue.Epoch, refs []queue.JobRef, end func(context.Context) error) error {
	found := make([]Summary, 0, len(refs))
	for _, ref := range refs {
		if s := k.InMemory(ref); s.ID != "" {
			found = append(found, s)
		}
	}
	offering, commit := With(ctx, found)
	if err := end(offering); err != nil {
		return err
	}
	if !commit.taken.Load() {
		k.writeAfter(ctx, epoch, commit)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, ref := range refs {
		delete(k.unwritten, ref.StoreSeq)
	}
	k.written += len(found)
	return nil
}

// writeAfter makes a second write to a user's own queue, which cannot take a Commit. An error drops the summaries.
func (k *Keeper) writeAfter(ctx context.Context, epoch queue.Epoch, commit *Commit) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	seqs := slices.Sorted(maps.Keys(commit.bySeq))
	infos, _ := k.queue.DescribeJobs(ctx, seqs)
	var changes []queue.Metadata
	for i, info := range infos {
		if Settled(info.Status) {
			info.StoreSeq = seqs[i] // the queue may have forgotten the job
			changes = commit.Append(changes, info.Row)
		}
	}
	if len(changes) > 0 {
		_ = k.queue.WriteMetadata(ctx, epoch, changes, nil)
	}
}

// RecordEviction stores when the newest job ended whose result was removed early. The record is a
// summary with the sequence 0, which no job has, so no release lists or sweeps it.
func (k *Keeper) RecordEviction(ctx context.Context, epoch queue.Epoch, endedAt time.Time) error {
	record := Summary{EndedAt: TimeOf(endedAt)}
	return k.queue.WriteMetadata(ctx, epoch, []queue.Metadata{record.encode()}, nil)
}

// EvictedTo returns the time of the latest RecordEviction, or the zero time.
func (k *Keeper) EvictedTo(ctx context.Context) (time.Time, error) {
	found, err := k.Read(ctx, []queue.JobRef{{}})
	return found[0].EndedAt.Time(), err
}

// Settled reports whether the queue has dropped the headers of a job with that status.
func Settled(status string) bool {
	return status != queue.StatusStored && status != queue.StatusDeadLettered
}
