package local

import (
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/store"
)

// coldBacklog is a queue whose file can be taken out of the page cache.
type coldBacklog struct {
	testing.TB
	dir    string
	groups [][]queue.JobRef
	q      *Queue
	epoch  queue.Epoch
}

func newColdBacklog(t testing.TB, jobs, jobBytes int) *coldBacklog {
	b := &coldBacklog{TB: t, dir: t.TempDir()}
	b.load(t.Context())
	t.Cleanup(b.close)
	refs, payload := make([]queue.JobRef, jobs), make([]byte, jobBytes)
	for i := range refs {
		refs[i] = queue.JobRef{MessageID: fmt.Sprintf("%08x-%d", crc32.ChecksumIEEE(seqKey(int64(i))), i), StoreSeq: int64(i + 1)}
	}
	b.groups = slices.Collect(slices.Chunk(refs, min(256, 4<<20/jobBytes)))
	for _, group := range b.groups {
		batch := queue.Batch{Cursor: group[0].StoreSeq - 1, Accepts: group}
		for _, ref := range group {
			batch.Stores = append(batch.Stores, queue.StoreRequest{Job: protocol.Job{MessageID: ref.MessageID, Payload: payload}})
		}
		_, err := b.q.Apply(t.Context(), b.epoch, batch)
		b.must(err)
	}
	b.close()
	return b
}

func (b *coldBacklog) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b *coldBacklog) close() { b.must(b.q.Close()) }

func (b *coldBacklog) evict() {
	_ = b.q.db.View(func(tx *bolt.Tx) error { // a closed queue has no mapping
		releaseTreePages(tx)
		return nil
	})
	for _, name := range []string{fileName, journalName} {
		file, err := os.Open(filepath.Join(b.dir, name))
		b.must(err)
		b.must(unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED))
		b.must(file.Close())
	}
}

func (b *coldBacklog) load(ctx context.Context) {
	q, err := Open(ctx, Options{Dir: b.dir, FlowUID: "uid-1", MemoryBytes: 48 << 20})
	b.must(err)
	b.q = q
	_, b.epoch, err = q.Load(ctx, "test", func(queue.Row) error { return nil })
	b.must(err)
}

func (b *coldBacklog) read(ctx context.Context) {
	for _, group := range b.groups {
		var seqs []int64
		for _, ref := range group {
			seqs = append(seqs, ref.StoreSeq)
		}
		_, err := b.q.ReadJobs(ctx, seqs)
		b.must(err)
	}
}

func (b *coldBacklog) confirm(ctx context.Context) {
	for _, group := range b.groups {
		_, err := b.q.Apply(ctx, b.epoch, queue.Batch{Confirms: group})
		b.must(err)
	}
	b.must(Drain(b.q))
}

// A major fault is a wait for the disk, and there are 278 pages for each MB of jobs.
func TestColdBacklogIsNotReadPageByPage(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	const megabytes = 40
	b := newColdBacklog(t, megabytes, 1e6)
	check := func(what string, perMegabyte int, do func(context.Context)) {
		var before, after unix.Rusage
		b.evict()
		b.must(unix.Getrusage(unix.RUSAGE_SELF, &before))
		do(t.Context())
		b.must(unix.Getrusage(unix.RUSAGE_SELF, &after))
		if after.Inblock == before.Inblock {
			t.Skip("skipped, because the temporary directory is not on a disk")
		}
		if faults := int(after.Majflt-before.Majflt) / megabytes; faults > perMegabyte {
			t.Errorf("%s took %d major faults for each MB, want at most %d", what, faults, perMegabyte)
		}
	}
	changeTree(t, filepath.Join(b.dir, fileName), func(*bolt.Tx) error { return nil }) // removes the free list
	check("checking", 20, func(ctx context.Context) {
		err := verifyFile(ctx, filepath.Join(b.dir, fileName), Options{Dir: b.dir, FlowUID: "uid-1"})
		b.must(err)
	})
	check("rebuilding the free list", 200, func(ctx context.Context) { // on a busy machine, read-ahead can begin late
		db, err := openTree(ctx, filepath.Join(b.dir, fileName))
		b.must(err)
		b.must(db.Close())
	})
	b.load(t.Context())
	check("reading", 20, b.read)
	commits := 0
	SetTreeGate(b.q, func() error {
		commits++
		return nil
	})
	check("deleting", 20, b.confirm)
	if want := megabytes*1_000_000/maxDeletedBytes + 1; commits < want {
		t.Errorf("the jobs were deleted in %d commits, want at least %d", commits, want)
	}
	b.must(b.q.db.View(Check))
}

func TestOpenReportsItsProgress(t *testing.T) {
	var reports []string
	newColdBacklog(t, 3*os.Getpagesize()/4096, 1e6).load(store.WithProgress(t.Context(), func(progress string) { reports = append(reports, progress) }))
	if len(reports) < 2 || !strings.HasSuffix(reports[1], " MiB checked") || reports[0] == reports[1] {
		t.Errorf("reports %q, want a rising count of MiB", reports)
	}
}

// BenchmarkColdBacklog counts the read requests of the device under TMPDIR, for each MB of payload.
// Give it a device of its own, and less memory than its backlog of 300 MB, with a GOMEMLIMIT below that.
func BenchmarkColdBacklog(b *testing.B) {
	const megabytes = 300
	for _, jobBytes := range []int{1e6, 1e4, 1e3} {
		b.Run(fmt.Sprint(jobBytes), func(b *testing.B) {
			for b.Loop() {
				backlog := newColdBacklog(b, megabytes*1e6/jobBytes, jobBytes)
				measure := func(what string, do func(context.Context)) {
					backlog.evict()
					requests, sectors := backlog.deviceReads()
					do(b.Context())
					requestsAfter, sectorsAfter := backlog.deviceReads()
					b.ReportMetric((requestsAfter-requests)/megabytes, what+"-requests/MB")
					b.ReportMetric((sectorsAfter-sectors)*512/1e6/megabytes, what+"-MB/MB")
				}
				measure("load", backlog.load)
				measure("read", backlog.read)
				measure("delete", backlog.confirm)
			}
		})
	}
}

func (b *coldBacklog) deviceReads() (requests, sectors float64) {
	var stat unix.Stat_t
	b.must(unix.Stat(b.dir, &stat))
	counters, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(stat.Dev), unix.Minor(stat.Dev)))
	if err != nil {
		b.Skipf("skipped, because the temporary directory is not on a block device: %v", err)
	}
	_, err = fmt.Sscan(string(counters), &requests, new(int64), &sectors)
	b.must(err)
	return requests, sectors
}
