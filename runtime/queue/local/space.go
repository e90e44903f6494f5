package local

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

const (
	// reserveBytes is kept free for commits that store no job: a copy-on-write tree needs free pages
	// even to delete. It is enough for a thousand scattered changes.
	reserveBytes = 4 << 20
	// reservePerJob is added for each unsettled job, for a short reason and a back-off. Its tombstone
	// needs nothing, because it is smaller than the job; see repack.
	reservePerJob = 96
	// reservePerOutcome is added to that in a queue with results or callbacks, which a full volume
	// has to record too.
	reservePerOutcome = 672
	// reserveEarly is added for the first earlyJobs of a queue that has had neither so far, and yet
	// may have to record them on a full volume.
	reserveEarly = 160
	earlyJobs    = 32 << 10
	// reserveLast is the part of the reserve that results and callbacks leave, so that they can be removed again.
	reserveLast = reserveBytes / 4
	// reserveText is the part of the reserve for reasons and audit comments. Beyond it they are
	// truncated, since they are only informational. Failure jobs borrow it.
	reserveText = reserveBytes / 2
	// shortText is their truncated length in bytes.
	shortText = 64

	// growBytes is the most that the file takes from the volume ahead of its need.
	growBytes = 8 << 20
)

// space tracks the disk blocks of the tree's file: used pages, free pages and a preallocated tail.
// bbolt grows its file sparsely, and a full volume cannot fill the holes. New jobs therefore
// preallocate the tail and leave a reserve, on which other writes succeed when the volume is full.
//
// After reclaim, end can lie below size, and the free pages above it can be holes. bbolt takes the
// lowest free page first, so it reaches no hole while the pages in use fit below end.
type space struct {
	file    *os.File
	page    int64
	sparse  bool       // the file system can punch holes and fill them again
	growing sync.Mutex // serializes allocations without blocking users of mu
	// refusedCost is that of the largest job that still has no room. The committer guards it.
	refusedCost int64

	mu   sync.Mutex // guards what follows
	end  int64      // the file has all its blocks below this offset
	size int64      // bbolt's high-water mark at the last measure
	free int64      // bytes of free pages below size
}

// allocationError wraps the error of a failed allocation, as queue.ErrFull if space ran out.
func allocationError(err error) error {
	if !outOfSpace(err) {
		return fmt.Errorf("taking space of the volume: %w", err)
	}
	return fmt.Errorf("%w: the volume has no room for more jobs: %w", queue.ErrFull, err)
}

// outOfSpace recognises a volume, quota or limit that is used up.
func outOfSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EFBIG)
}

func openSpace(path string, page int) (*space, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return &space{file: file, page: int64(page), sparse: supportsHoles(file)}, nil
}

func (s *space) close() error { return s.file.Close() }

// measure updates the counters between write transactions. Pages that the last transaction released
// count as free.
func (s *space) measure(db *bolt.DB) error {
	stats := db.Stats()
	return db.View(func(tx *bolt.Tx) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		switch {
		case s.size == 0 && s.sparse:
			s.end = min(firstHole(s.file), tx.Size()) / s.page * s.page
		case s.end >= s.size:
			s.end = max(s.end, tx.Size()) // the new pages were written
		}
		s.size, s.free = tx.Size(), int64(stats.FreePageN+stats.PendingPageN)*s.page
		return nil
	})
}

// room is how many bytes a transaction may write without new space from the volume.
func (s *space) room() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.free + s.end - s.size
}

// used is how many bytes of the file hold something.
func (s *space) used() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.size - s.free
}

// grow preallocates at least the given bytes, more if possible, and returns the amount.
func (s *space) grow(bytes int64) (int64, error) {
	s.growing.Lock()
	defer s.growing.Unlock()
	bytes = s.wholePages(bytes)
	end, _ := s.extent()
	ahead := min(max(end/8, 1<<20), growBytes) / s.page * s.page
	if err := s.extend(bytes + ahead); err == nil {
		return bytes + ahead, nil
	}
	return bytes, s.extend(bytes)
}

// growBestEffort preallocates as much of the missing reserve as it can, because the queue must open
// on a full volume too.
func (s *space) growBestEffort(missing int64) {
	s.growing.Lock()
	defer s.growing.Unlock()
	for step := missing; missing > 0 && step > s.page/2; {
		if bytes := s.wholePages(min(step, missing)); s.extend(bytes) == nil {
			missing -= bytes
		} else {
			step /= 2
		}
	}
}

func (s *space) wholePages(bytes int64) int64 { return (bytes + s.page - 1) / s.page * s.page }

func (s *space) extent() (end, size int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.end, s.size
}

func (s *space) extend(bytes int64) error {
	end, _ := s.extent()
	if err := allocate(s.file, end, bytes); err != nil {
		return err
	}
	if err := s.file.Sync(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end = max(s.end, end+bytes)
	return nil
}

// shrink lowers the end, so that the blocks above it can be given back.
func (s *space) shrink(end int64) {
	s.growing.Lock()
	defer s.growing.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.sparse {
		end = max(end, s.size)
	}
	s.end = min(s.end, s.wholePages(end))
}

// punch gives back those blocks of a range of free pages that lie above the end.
func (s *space) punch(from, to int64) error {
	s.growing.Lock()
	defer s.growing.Unlock()
	end, _ := s.extent()
	from = max(from, end)
	if from >= to {
		return nil
	}
	return punchHole(s.file, from, to-from)
}

// truncate cuts the file off above the end, but not below size.
func (s *space) truncate(size int64) error {
	s.growing.Lock()
	defer s.growing.Unlock()
	end, _ := s.extent()
	return s.file.Truncate(max(end, size))
}

// reserve returns how many bytes new jobs must leave free.
func reserve(s state) int64 {
	jobs := s.stored + s.dead
	if s.outcomes == (outcomes{}) {
		return reserveBytes + jobs*reservePerJob + min(jobs, earlyJobs)*reserveEarly
	}
	return reserveBytes + jobs*(reservePerJob+reservePerOutcome)
}

// attachmentCost bounds what the tree grows by for an attachment of so many bytes.
func attachmentCost(bytes int) int64 { return int64(bytes)*7/6 + 512 }

// outcomeCost bounds what the tree grows by for an outcome. A third of a page of large entries can be unused.
func outcomeCost(o *ledger.Outcome) int64 {
	const fields = 128 // with the job's keys in the indexes of times
	cost := int64(fields+o.Bytes()) * 3 / 2
	if o.BodyNumber != 0 {
		cost += attachmentCost(o.BodyBytes)
	}
	return cost
}

// metadataCost estimates what the tree grows by for a value. Keys come in any order, so half of a page
// can be unused.
func metadataCost(m queue.Metadata) int64 {
	const partExtra = elementBytes + attachmentKeyBytes + 8 // with number, count and checksum
	return 2 * int64(len(m.Value)+(len(m.Value)/partBytes+1)*(partExtra+len(m.Key)))
}

// jobCost estimates what the tree grows by for a new job of so many encoded bytes.
func jobCost(e *ledger.Entry, bytes int) int64 {
	const (
		pageBytes  = 4096
		partExtra  = elementBytes + 16 // key, count and checksum
		entryExtra = elementBytes + 72 // key and fields of a fixed size
		indexExtra = elementBytes + 8
	)
	// Any two parts share a page. A smaller part leaves at most its own size of a page unused.
	last := bytes%partBytes + partExtra
	cost := bytes/partBytes*pageBytes/2 + min(pageBytes/2, last*pageBytes/(pageBytes-last))
	cost += entryExtra + len(e.MessageID) + 2*(indexExtra+len(e.MessageID)) // half of the index can be unused
	if d := e.Details; d != nil {
		cost += len(d.Submitter) + len(d.Schedule.Key) + len(d.Type)
	}
	return int64(cost + cost/32) // with the branch pages
}
