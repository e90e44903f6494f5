package local_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
	"github.com/workpulling/workpulling/runtime/queue/queuetest"
	"github.com/workpulling/workpulling/test/seeds"
)

var spaceJobs = flag.Int("space-jobs", 1_000_000, "jobs of BenchmarkSpace")

const (
	mib         = 1 << 20
	spaceWindow = time.Hour
)

// spaceFlow drives a queue like a producer, with random ids of a UUID's length and its own clock.
type spaceFlow struct {
	tb      testing.TB
	options local.Options
	now     atomic.Int64
	q       *local.Queue
	epoch   queue.Epoch
	cursor  int64
}

func newSpaceFlow(tb testing.TB, options local.Options) *spaceFlow {
	tb.Helper()
	f := &spaceFlow{tb: tb, options: options}
	f.options.FlowUID, f.options.DeduplicationWindow = "uid-1", spaceWindow
	f.options.Clock = func() time.Time { return time.Unix(1_700_000_000, f.now.Load()) }
	f.open()
	tb.Cleanup(func() { _ = f.q.Close() })
	return f
}

func (f *spaceFlow) must(err error) {
	f.tb.Helper()
	if err != nil {
		f.tb.Fatal(err)
	}
}

func (f *spaceFlow) open() {
	f.tb.Helper()
	q, err := local.Open(f.tb.Context(), f.options)
	f.must(err)
	state, epoch, err := q.Load(f.tb.Context(), "owner", func(queue.Row) error { return nil })
	f.must(err)
	f.q, f.epoch, f.cursor = q, epoch, state.Cursor
}

func randomRef(seq int64) queue.JobRef {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(nil, uint64(seq)))
	return queue.JobRef{MessageID: fmt.Sprintf("%x", sum[:18]), StoreSeq: seq}
}

func payloadFor(seq int64, size int) []byte { return bytes.Repeat([]byte{byte(seq)}, size) }

// store stores and accepts n jobs, or fewer if it returns an error.
func (f *spaceFlow) store(n, size int) error {
	for ; n > 0; n -= 250 {
		b := queue.Batch{Cursor: f.cursor}
		for seq := f.cursor + 1; seq <= f.cursor+int64(min(n, 250)); seq++ {
			ref := randomRef(seq)
			r := request(ref.MessageID, payloadFor(seq, size))
			r.Submitter = "system:serviceaccount:shop:checkout"
			b.Stores, b.Accepts = append(b.Stores, r), append(b.Accepts, ref)
		}
		result, err := f.q.Apply(f.tb.Context(), f.epoch, b)
		if err != nil {
			return err
		}
		f.cursor = result.Cursor
	}
	return nil
}

// each applies a batch for the jobs in an order, which counts from 0.
func (f *spaceFlow) each(order []int, add func(*queue.Batch, queue.JobRef)) {
	f.tb.Helper()
	for chunk := range slices.Chunk(order, 250) {
		var b queue.Batch
		for _, i := range chunk {
			add(&b, randomRef(int64(i)+1))
		}
		_, err := f.q.Apply(f.tb.Context(), f.epoch, b)
		f.must(err)
	}
}

func (f *spaceFlow) confirm(order []int) {
	f.tb.Helper()
	f.each(order, func(b *queue.Batch, ref queue.JobRef) { b.Confirms = append(b.Confirms, ref) })
}

// idle lets time pass in which the producer only compacts.
func (f *spaceFlow) idle(d time.Duration) {
	f.tb.Helper()
	f.now.Add(int64(d))
	for range 5 {
		for removed := 1; removed > 0; {
			var err error
			removed, err = f.q.Compact(f.tb.Context(), f.epoch, 1000)
			f.must(err)
		}
		f.must(local.AwaitBackground(f.q))
		f.now.Add(int64(local.ReclaimEvery))
	}
}

// allocated returns the blocks of the files that match a pattern, in bytes.
func (f *spaceFlow) allocated(pattern string) (sum int64) {
	f.tb.Helper()
	paths, _ := filepath.Glob(filepath.Join(f.options.Dir, pattern))
	for _, path := range paths {
		var stat syscall.Stat_t
		f.must(syscall.Stat(path, &stat))
		sum += stat.Blocks * 512
	}
	return sum
}

func (f *spaceFlow) expectTree(when string, least, most int64) {
	f.tb.Helper()
	if got := f.allocated(local.FileName); got < least || got > most {
		f.tb.Errorf("%s the tree has %d KiB, want %d to %d", when, got>>10, least>>10, most>>10)
	}
}

func (f *spaceFlow) expectJob(seq int64, size int) {
	f.tb.Helper()
	jobs, err := f.q.ReadJobs(f.tb.Context(), []int64{seq})
	if err != nil || !bytes.Equal(jobs[0].Payload, payloadFor(seq, size)) {
		f.tb.Fatalf("job %d is wrong, error %v", seq, err)
	}
}

// BenchmarkSpace reports the blocks that the queue's directory has for each job of 256 bytes: at
// most while it fills, after the drain, and after the deduplication window.
func BenchmarkSpace(b *testing.B) {
	for b.Loop() {
		f := newSpaceFlow(b, local.Options{Dir: b.TempDir()})
		report := func(unit string, bytes int64) { b.ReportMetric(float64(bytes)/float64(*spaceJobs), unit) }
		f.must(f.store(*spaceJobs, 256))
		f.must(local.Drain(f.q))
		report("B/job-full", f.allocated("*"))
		buckets, err := local.BucketBytes(f.q)
		f.must(err)
		b.Logf("full: %d bytes in the journal, %d in the tree's file, and there in buckets %v",
			f.allocated(local.JournalName), f.allocated(local.FileName), buckets)
		f.confirm(every(*spaceJobs, 1))
		f.idle(0)
		report("B/job-drained", f.allocated("*"))
		f.idle(spaceWindow)
		report("B/job-forgotten", f.allocated("*"))
		f.must(f.q.Close())
	}
}

// A job takes about 610 bytes of pages and 96 of the reserve. BenchmarkSpace measures a large queue.
func TestSpaceForEachFurtherJob(t *testing.T) {
	const jobs, most = 20_000, 750
	f := newSpaceFlow(t, local.WithJournal(local.Options{Dir: t.TempDir()}, 4*mib))
	f.must(f.store(jobs, 256))
	f.must(f.q.Close())
	f.open()
	buckets, err := local.BucketBytes(f.q)
	f.must(err)
	for name, most := range map[string]int64{"jobs": 350, "rows": 175, "ids": 110} {
		if got := buckets[name] / jobs; got > most {
			t.Errorf("a job takes %d bytes of bucket %s, want at most %d", got, name, most)
		}
	}
	f.expectTree("with the reserve of a small queue, a step of growth and a flush under way,", jobs*256, jobs*(most+160)+10*mib)
}

// Space comes back while the flow is idle, although some jobs and all tombstones stay.
func TestSpaceIsGivenBackAfterADrain(t *testing.T) {
	t.Parallel()
	const jobs, size = 1000, 30_000
	f := newSpaceFlow(t, local.WithJournal(local.Options{Dir: t.TempDir()}, 4*mib))
	f.must(f.store(jobs, size))
	f.idle(0)
	f.expectTree("before the drain", jobs*size, 2*jobs*size)
	stays := func(i int) bool { return i%100 == 50 }
	f.confirm(slices.DeleteFunc(every(jobs, 1), stays))
	f.idle(0)
	skipWithoutHoles(t, f.q)
	f.expectTree("after the drain", 4*mib, 11*mib)

	f.must(f.q.Close())
	f.open()
	f.expectTree("after a restart", 4*mib, 11*mib)
	f.must(f.store(500, size))
	f.must(local.Drain(f.q))
	for i := range int(f.cursor) {
		if stays(i) || i >= jobs {
			f.expectJob(int64(i)+1, size)
		} else if _, ok, err := f.q.Lookup(t.Context(), randomRef(int64(i)+1).MessageID); !ok {
			t.Fatalf("the tombstone of job %d is gone, error %v", i+1, err)
		}
	}
}

func skipWithoutHoles(t *testing.T, q *local.Queue) {
	t.Helper()
	if !local.HasHoles(q) {
		t.Skip("the file system cannot punch holes")
	}
}

func TestAnExportKeepsItsPages(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const jobs, size = 250, 100_000
	f := newSpaceFlow(t, local.WithJournal(local.Options{Dir: t.TempDir()}, 4*mib))
	skipWithoutHoles(t, f.q)
	f.must(f.store(jobs, size))
	f.must(f.q.Export(t.Context(), func(s queue.Snapshot) error {
		f.confirm(every(jobs, 1))
		f.idle(0)
		f.expectTree("during the export", jobs*size, 2*jobs*size)
		seq := int64(0)
		for record, err := range s.Records {
			if seq++; err != nil || !bytes.Equal(record.Payload, payloadFor(seq, size)) {
				return fmt.Errorf("record %d is wrong: %w", seq, err)
			}
		}
		return nil
	}))
	f.idle(0)
	f.expectTree("after the export", 4*mib, 10*mib)
}

func TestWithoutHolesFreePagesStayInUse(t *testing.T) {
	const jobs, size = 100, 100_000
	dir := smallVolume(t, 32)
	f := newSpaceFlow(t, local.Options{Dir: filepath.Join(dir, "queue")})
	local.DenyHoles(f.q)
	f.must(f.store(2*jobs, size))
	f.confirm(every(2*jobs, 1))
	f.idle(0)
	defer queuetest.Fill(t, dir)()
	f.must(f.store(jobs, size))
}

// Holes are no room: a volume that others fill after the queue has shrunk still drains.
func TestFullVolumeAfterSpaceWasGivenBack(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart ", restart), func(t *testing.T) {
			const size = 20_000
			dir := smallVolume(t, 48)
			f := newSpaceFlow(t, local.Options{Dir: filepath.Join(dir, "queue")})
			f.storeUntilFull(size)
			defer queuetest.Fill(t, dir)()
			order := every(int(f.cursor), 1)
			f.confirm(order[:len(order)-100])
			f.idle(0)
			f.expectTree("after the drain", 6*mib, 14*mib)

			others := filepath.Join(dir, "others")
			f.must(os.Mkdir(others, 0o700))
			defer queuetest.Fill(t, others)()
			if restart {
				f.must(f.q.Close())
				f.open()
			}
			f.storeUntilFull(1000)
			f.must(local.Drain(f.q))
			f.expectJob(f.cursor, 1000)
			f.confirm(every(int(f.cursor), 7))
			f.must(local.Drain(f.q))
		})
	}
}

func (f *spaceFlow) storeUntilFull(size int) {
	f.tb.Helper()
	if err := f.store(1<<30, size); !errors.Is(err, queue.ErrFull) {
		f.tb.Fatal(err)
	}
}

var drainVolume = flag.Int("drain-volume", 0, "MiB of the volume of TestLargeFullVolumeDrains; 0 skips it")

// In a large queue the fixed reserve is negligible, so the drain depends on the reserve of each job
// and on repacking.
func TestLargeFullVolumeDrains(t *testing.T) {
	if *drainVolume == 0 {
		t.Skip("needs -drain-volume")
	}
	random := rand.New(rand.NewPCG(seeds.New(t), 7))
	reason := strings.Repeat("x", protocol.MaxReasonBytes)
	steps := map[string]func(*queue.Batch, queue.JobRef){
		"confirm": func(*queue.Batch, queue.JobRef) {},
		"retry": func(b *queue.Batch, ref queue.JobRef) {
			b.Attempts = append(b.Attempts, queue.AttemptRecord{JobRef: ref, Attempts: 1, LastReason: reason})
			b.Reschedules = append(b.Reschedules, queue.Reschedule{JobRef: ref, NotBefore: time.Unix(1_800_000_000, ref.StoreSeq)})
		},
		"dead-letter": func(b *queue.Batch, ref queue.JobRef) {
			b.DeadLetters = append(b.DeadLetters, queue.DeadLetterRequest{JobRef: ref, Reason: reason})
		},
	}
	orders := map[string]func(int) []int{"every third": func(n int) []int { return every(n, 3) }, "at random": random.Perm}
	for step, first := range steps {
		for name, order := range orders {
			t.Run(step+" "+name, func(t *testing.T) {
				dir := smallVolume(t, *drainVolume)
				f := newSpaceFlow(t, local.Options{Dir: filepath.Join(dir, "queue")})
				f.storeUntilFull(1)
				defer queuetest.Fill(t, dir)()
				f.each(order(int(f.cursor)), first)
				f.confirm(order(int(f.cursor)))
				f.must(local.Drain(f.q))
				f.must(f.q.Close())
				edit(t, f.options.Dir, local.Check)
			})
		}
	}
}

// This pins what repack relies on: how bbolt merges and splits pages.
func TestRepackingFillsPages(t *testing.T) {
	const jobs = 3000
	f := newSpaceFlow(t, local.WithJournal(local.Options{Dir: t.TempDir()}, 4*mib))
	f.must(f.store(jobs, 256))
	f.must(local.Drain(f.q))
	for _, order := range [][]int{every(jobs, 6)[:jobs/6], every(jobs, 6)[jobs/6 : jobs/3]} {
		f.confirm(order)
		f.must(local.Drain(f.q))
	}
	before, err := local.BucketBytes(f.q)
	f.must(errors.Join(err, local.Repack(f.q, "jobs")))
	after, err := local.BucketBytes(f.q)
	if err != nil || after["jobs"] > before["jobs"]*7/10 {
		t.Errorf("two thirds of the jobs take %d of %d bytes, error %v", after["jobs"], before["jobs"], err)
	}
	f.expectJob(jobs, 256)
}

func TestLayersStayWithinTheirMemory(t *testing.T) {
	const memory, size = 3 * mib, 50_000
	f := newSpaceFlow(t, local.WithJournal(local.Options{Dir: t.TempDir(), MemoryBytes: memory}, 4*mib))
	for range 120 {
		f.must(f.store(1, size))
		if held := local.LayeredBytes(f.q); held > memory*2/3+2*size {
			t.Fatalf("the layers hold %d bytes after %d jobs", held, f.cursor)
		}
	}
}

// A memtable reaches the tree in many transactions, its ids first. It stores new ids, forgets old ones and
// stores some of those again.
func TestCrashBetweenThePiecesOfALayer(t *testing.T) {
	const jobs = 300
	f := newSpaceFlow(t, local.Hasty(local.Options{Dir: t.TempDir(), MemoryBytes: 3 * mib}, 1<<16))
	f.must(f.store(jobs, 1))
	f.confirm(every(jobs/2, 1))
	f.must(f.q.Close())
	f.open()
	f.now.Add(int64(spaceWindow))
	_, err := f.q.Compact(t.Context(), f.epoch, jobs)
	f.must(errors.Join(err, f.store(jobs, 1), local.AwaitBackground(f.q)))
	store(t, f.q, f.epoch, f.cursor, randomRef(1).MessageID, randomRef(2).MessageID)

	var want everything
	var crashes []fileSet
	f.must(f.q.Export(t.Context(), want.read))
	local.SetTreeSync(f.q, func() error { crashes = append(crashes, readFileSet(f.options.Dir)); return nil })
	f.must(local.Drain(f.q))
	if len(crashes) < 3 {
		t.Fatalf("the layer took only %d transactions", len(crashes))
	}
	for i, files := range crashes {
		var exported, reopened everything
		dir := files.write(t)
		salvaged, report := salvageEverything(t, dir)
		f.must(local.Export(t.Context(), local.Options{Dir: dir}, exported.read))
		q := open(t, dir)
		f.must(errors.Join(q.Export(t.Context(), reopened.read), q.Close()))
		edit(t, dir, local.Check)
		for name, got := range map[string]everything{"Salvage": salvaged, "Export": exported, "Open": reopened} {
			if report != "" || !reflect.DeepEqual(want, got) { // cmp.Equal takes seconds
				t.Errorf("%s after transaction %d: report %q (-want +got):\n%s", name, i+1, report, cmp.Diff(want, got))
			}
		}
	}
}

// A repack fails if a reader holds the freed pages. The drain must not go on without it.
func TestRepackingIsRepeatedAfterAnError(t *testing.T) {
	dir := smallVolume(t, 12)
	f := newSpaceFlow(t, local.Options{Dir: filepath.Join(dir, "queue")})
	f.storeUntilFull(256)
	f.confirm(every(int(f.cursor), 4)[:f.cursor/4])
	f.must(local.Drain(f.q))
	before, err := local.BucketBytes(f.q)
	f.must(err)
	local.LeaveRoom(f.q, mib)
	defer queuetest.Fill(t, dir)()
	failure := error(syscall.ENOSPC)
	local.SetTreeGate(f.q, func() (err error) { err, failure = failure, nil; return err })
	f.confirm([]int{1})
	f.must(local.Drain(f.q))
	if after, err := local.BucketBytes(f.q); err != nil || after["jobs"] > before["jobs"]*9/10 {
		t.Errorf("the jobs take %d of %d bytes, error %v", after["jobs"], before["jobs"], err)
	}
}
