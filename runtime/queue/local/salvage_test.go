package local_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
)

// collectInto reads a snapshot, which must be fit for an import.
func collectInto(records *[]queue.Record) func(queue.Snapshot) error {
	return func(s queue.Snapshot) error {
		previous := int64(0)
		for r, err := range s.Records {
			if err == nil {
				err = r.Validate(previous, s.Cursor)
			}
			if err != nil {
				return err
			}
			*records, previous = append(*records, r), r.StoreSeq
		}
		return nil
	}
}

type salvageResult struct {
	salvaged, exported []queue.Record
	report             string
	exportErr          error
}

func payloadDigest(job protocol.Job) queue.Digest { return sha256.Sum256(job.Payload) }

// storeVerifiable is store with real digests.
func storeVerifiable(t testing.TB, q queue.WorkQueue, epoch queue.Epoch, cursor int64, ids ...string) {
	b := queue.Batch{Cursor: cursor}
	for _, id := range ids {
		job := protocol.Job{MessageID: id, Payload: []byte("payload of " + id)}
		b.Stores = append(b.Stores, queue.StoreRequest{Job: job, Digest: payloadDigest(job)})
	}
	_, err := q.Apply(t.Context(), epoch, b)
	must(t, err)
}

// salvageAndExport fails the test if either changes the directory.
func salvageAndExport(t *testing.T, set fileSet) (r salvageResult) {
	t.Helper()
	dir := set.write(t)
	defer os.RemoveAll(dir)
	before, _ := os.ReadDir(dir)
	must(t, local.Salvage(t.Context(), local.SalvageOptions{
		Dir: dir, Digest: payloadDigest, Report: func(s string) { r.report += s + "\n" },
	}, collectInto(&r.salvaged)))
	r.exportErr = local.Export(t.Context(), local.Options{Dir: dir}, collectInto(&r.exported))
	after, _ := os.ReadDir(dir)
	if now := readFileSet(dir); len(after) != len(before) || !bytes.Equal(now.tree, set.tree) || !bytes.Equal(now.journal, set.journal) {
		t.Error("the directory was changed")
	}
	return r
}

// crashedQueue has 300 jobs that are only in the tree, of which 100 are confirmed, and three that
// are only in the journal, each in a group of its own.
func crashedQueue(t testing.TB) fileSet {
	dir := t.TempDir()
	q, err := local.Open(t.Context(), local.WithJournal(local.Options{Dir: dir, FlowUID: "uid-1"}, 256<<10))
	must(t, err)
	defer q.Close()
	_, _, epoch := load(t, q)
	var stores, confirms queue.Batch
	for seq := int64(1); seq <= 300; seq++ { // together too large for the journal
		id := fmt.Sprintf("job-%03d", seq)
		stores.Stores = append(stores.Stores, request(id, fmt.Appendf(nil, "payload %03d%1000s", seq, "")))
		if seq <= 100 {
			confirms.Confirms = append(confirms.Confirms, queue.JobRef{MessageID: id, StoreSeq: seq})
		}
	}
	confirms.Accepts = confirms.Confirms
	for _, batch := range []queue.Batch{stores, confirms} {
		_, err := q.Apply(t.Context(), epoch, batch)
		must(t, errors.Join(err, local.Drain(q)))
	}
	for i, id := range []string{"x", "y", "z"} {
		storeVerifiable(t, q, epoch, 300+int64(i), id)
	}
	set := readFileSet(dir)
	pages := len(bytes.TrimRight(set.tree, "\x00"))/os.Getpagesize() + 2
	set.tree = set.tree[:pages*os.Getpagesize()] // without the reserve
	return set
}

func pendingJobs(records []queue.Record) map[string]string {
	jobs := map[string]string{}
	for _, r := range records {
		if r.Status == queue.StatusStored {
			jobs[r.MessageID] = string(r.Payload)
		}
	}
	return jobs
}

func TestSalvageOfASoundQueueIsItsExport(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	for _, set := range append(fileHistory(t, 1, 1<<20, 1, 1), crashedQueue(t)) {
		r := salvageAndExport(t, set)
		if diff := cmp.Diff(r.exported, r.salvaged, cmp.Comparer(bytes.Equal)); diff != "" || r.report != "" || r.exportErr != nil {
			t.Errorf("report %q, error %v (-export +salvage):\n%s", r.report, r.exportErr, diff)
		}
	}
}

func TestSalvageSaysWhatIsLost(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	own, other, history := crashedQueue(t), crashedQueue(t), fileHistory(t, 1, 1, 1, 1)
	damage := func(data []byte, text string) []byte {
		return bytes.ReplaceAll(data, []byte(text), bytes.ToUpper([]byte(text)))
	}
	edited := func(change func(*bolt.Tx) error) fileSet {
		dir := own.write(t)
		edit(t, dir, change)
		return readFileSet(dir)
	}
	headers := 2 * os.Getpagesize()
	for name, test := range map[string]struct {
		set     fileSet
		pending int
		report  string
		exports bool
	}{
		"no tree":         {fileSet{nil, own.journal}, 3, "203 unfinished jobs; 200 of them were not found", false},
		"no journal":      {fileSet{own.tree, nil}, 200, "after sequence 300 may be lost", false},
		"foreign journal": {fileSet{own.tree, other.journal}, 200, "belongs to another queue", false},
		"older journal":   {fileSet{history[3].tree, history[1].journal}, 2, "queue.log is older", false},
		"older tree":      {fileSet{history[2].tree, history[4].journal}, 3, "sequences 2 to 2", false},
		"no headers":      {fileSet{append(make([]byte, headers), own.tree[headers:]...), own.journal}, 203, "queue.db is damaged", false},
		"payload":         {fileSet{damage(own.tree, "payload 150"), own.journal}, 202, `Job 150 (id "job-150") has lost its payload`, true},
		"journal group":   {fileSet{own.tree, damage(own.journal, "payload of y")}, 202, `Job 302 (id "y") has lost its payload`, false},
		"id in a group":   {fileSet{own.tree, bytes.Replace(own.journal, []byte("y\x00payload"), []byte("Y\x00payload"), 1)}, 202, "sequences 302 to 302", false},
		"last group":      {fileSet{own.tree, damage(own.journal, "payload of z")}, 202, "after sequence 302 may be lost", true},
		"entry": {edited(func(tx *bolt.Tx) error {
			return tx.Bucket([]byte("rows")).Delete([]byte{7: 150})
		}), 203, `Job 150 (id "job-150") has lost its state`, false},
		"index": {edited(func(tx *bolt.Tx) error { return tx.Bucket([]byte("ids")).Delete([]byte("job-001")) }), 203, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			r := salvageAndExport(t, test.set)
			if got := len(pendingJobs(r.salvaged)); got != test.pending || !strings.Contains(r.report, test.report) {
				t.Errorf("%d pending jobs, want %d and %q in the report:\n%s", got, test.pending, test.report, r.report)
			}
			if errors.Is(r.exportErr, queue.ErrConflict) == test.exports {
				t.Errorf("export: error %v", r.exportErr)
			}
		})
	}
}

func TestSalvageKeepsTheIntactJobsOfADamagedWrite(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	dir := t.TempDir()
	q, err := local.Open(t.Context(), local.WithJournal(local.Options{Dir: dir, FlowUID: "uid-1"}, 256<<10))
	must(t, err)
	defer q.Close()
	_, _, epoch := load(t, q)
	storeVerifiable(t, q, epoch, 0, "a", "b", "c")
	lastWrite := readFileSet(dir)
	_, err = q.Apply(t.Context(), epoch, queue.Batch{Cursor: 3, Accepts: []queue.JobRef{{MessageID: "a", StoreSeq: 1}, {MessageID: "b", StoreSeq: 2}}})
	must(t, err)
	want := map[string]string{"a": "payload of a", "c": "payload of c"}
	for _, set := range []fileSet{lastWrite, readFileSet(dir)} {
		r := salvageAndExport(t, fileSet{set.tree, bytes.ReplaceAll(set.journal, []byte("payload of b"), []byte("payload of B"))})
		if diff := cmp.Diff(want, pendingJobs(r.salvaged)); diff != "" || !strings.Contains(r.report, `(id "b") has lost its payload`) {
			t.Errorf("report %q (-want +got):\n%s", r.report, diff)
		}
	}
}

// checkSalvage demands that no payload is wrong and no loss is silent. It returns the lost jobs.
func checkSalvage(t *testing.T, want map[string]string, set fileSet) (lost int) {
	t.Helper()
	r := salvageAndExport(t, set)
	got := pendingJobs(r.salvaged)
	for id, payload := range want {
		if got[id] == "" {
			lost++
		} else if got[id] != payload {
			t.Errorf("job %s has a wrong payload", id)
		}
	}
	if (lost > 0 || len(got) != len(want)) && r.report == "" {
		t.Errorf("%d of %d jobs, %d lost, and no report", len(got), len(want), lost)
	}
	return lost
}

func TestSalvageLosesOnlyThePayloadsOnADamagedPage(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	t.Parallel()
	set, size, random := crashedQueue(t), os.Getpagesize(), rand.New(rand.NewPCG(1, 2))
	want := pendingJobs(salvageAndExport(t, set).exported)
	for at := 0; at < len(set.tree); at += size {
		erased, flipped := slices.Clone(set.tree), slices.Clone(set.tree)
		clear(erased[at : at+size])
		flipped[at+random.IntN(64)] ^= 1 << random.IntN(8)
		if lost, held := checkSalvage(t, want, fileSet{erased, set.journal}), bytes.Count(set.tree[at:at+size], []byte("payload")); lost > held+1 {
			t.Errorf("page %d held %d payloads, but %d are lost", at/size, held, lost)
		}
		if lost := checkSalvage(t, want, fileSet{flipped, set.journal}); lost > 1 {
			t.Errorf("one bit in page %d cost %d jobs", at/size, lost)
		}
	}
}

func FuzzSalvage(f *testing.F) {
	set := crashedQueue(f)
	f.Add(uint8(3), uint16(10), []byte{0xff, 0xff}, false)
	f.Add(uint8(64), uint16(24), []byte{0x7f}, true)
	f.Fuzz(func(t *testing.T, page uint8, offset uint16, garbage []byte, inJournal bool) {
		damaged, at := fileSet{slices.Clone(set.tree), slices.Clone(set.journal)}, int(page)<<12+int(offset%4096)
		if inJournal { // an erased last group cannot be told from one that was never written
			copy(damaged.journal[at%len(set.journal):], garbage)
			salvageAndExport(t, damaged)
			return
		}
		copy(damaged.tree[at%len(set.tree):], garbage)
		checkSalvage(t, pendingJobs(salvageAndExport(t, set).exported), damaged)
	})
}
