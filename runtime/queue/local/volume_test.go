package local_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
	"github.com/workpulling/workpulling/runtime/queue/local"
	"github.com/workpulling/workpulling/runtime/queue/queuetest"
	"github.com/workpulling/workpulling/test/seeds"
)

// smallVolume mounts a volume of a few megabytes, which only root may.
func smallVolume(t *testing.T, megabytes int) (dir string) {
	t.Helper()
	dir = t.TempDir()
	if err := testkit.MountMemory(dir, megabytes); err != nil {
		if os.Getenv("CI") != "" && os.Getuid() == 0 {
			t.Fatalf("mounting a small volume: %v", err)
		}
		t.Skipf("skipped, because it needs root to mount a small volume: %v", err)
	}
	t.Cleanup(func() {
		if err := testkit.Unmount(dir); err != nil {
			t.Errorf("unmounting: %v", err)
		}
	})
	return dir
}

// A volume that fills up in the middle of batches costs errors that may be repeated and nothing else: what was acknowledged stays,
// nothing is half there, confirms pass, and stores do again as soon as there is space (B-022).
func TestVolumeFillsUp(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	dir := smallVolume(t, 24)
	random := rand.New(rand.NewPCG(seeds.New(t), 1))
	q := open(t, filepath.Join(dir, "queue"))
	_, _, epoch := load(t, q)
	v := &volume{t: t, q: q, epoch: epoch, random: random, jobs: map[int64][]byte{}}
	failures := 0
	for round := range 6 {
		var release func()
		for range 200 {
			if release == nil && random.IntN(40) == 0 {
				release = queuetest.Fill(t, dir)
			}
			if !v.store() {
				failures++
				break
			}
		}
		v.verify()
		v.settle(len(v.jobs) / 2) // frees space inside the file, also while the volume is full
		if release != nil {
			release()
		}
		v.verify()
		if round%2 == 1 {
			if err := v.q.Close(); err != nil {
				t.Fatal(err)
			}
			v.q = open(t, filepath.Join(dir, "queue"))
			_, _, v.epoch = load(t, v.q)
			v.verify()
		}
	}
	if !v.store() {
		t.Error("no store passes although there is space")
	}
	v.verify()
	t.Logf("%d times full, %d jobs stored, %d left", failures, v.cursor, len(v.jobs))
	if failures < 3 {
		t.Error("the volume hardly ever filled up: this test tests nothing")
	}
}

func TestAFullVolumeDropsAndErases(t *testing.T) {
	t.Parallel()
	dir := smallVolume(t, 24)
	q := open(t, filepath.Join(dir, "queue"))
	_, _, epoch := load(t, q)
	const jobs = 600
	ids := make([]string, jobs)
	for i := range ids {
		ids[i] = fmt.Sprintf("ended-%d", i)
	}
	store(t, q, epoch, 0, ids...)
	output := protocol.Output{Body: make([]byte, 1000)}
	var ends queue.Batch
	for i, id := range ids {
		ref := queue.JobRef{MessageID: id, StoreSeq: int64(i + 1)}
		ends.History = append(ends.History, queue.JobAttempt{JobRef: ref, Number: 1, Output: output})
		if i%2 == 0 {
			ends.DeadLetters = append(ends.DeadLetters, queue.DeadLetterRequest{JobRef: ref})
		} else {
			ends.Confirms = append(ends.Confirms, ref)
			ends.Results = append(ends.Results, queue.JobResult{JobRef: ref, Output: output})
		}
	}
	_, err := q.Apply(t.Context(), epoch, ends)
	queuetest.Fill(t, dir)
	for cursor := int64(jobs); err == nil; cursor++ {
		_, err = q.Apply(t.Context(), epoch, queue.Batch{Cursor: cursor, Stores: []queue.StoreRequest{request(fmt.Sprint(cursor), make([]byte, 8000))}})
	}
	if !errors.Is(err, queue.ErrFull) {
		t.Fatalf("filling the queue: %v", err)
	}
	for i, ref := range ends.Confirms {
		if err := errors.Join(q.Erase(t.Context(), epoch, ref, "by ann"), q.Drop(t.Context(), epoch, ends.DeadLetters[i].JobRef, "by ann")); err != nil {
			t.Fatal(err)
		}
	}
	if err := q.Close(); err != nil {
		t.Fatal(err)
	}
	q = open(t, filepath.Join(dir, "queue"))
	for _, id := range ids {
		job, known, err := q.Inspect(t.Context(), id)
		_, hasResult, resultErr := q.ReadResult(t.Context(), id)
		if err := errors.Join(err, resultErr); err != nil || !known || hasResult || len(job.History) > 0 {
			t.Fatalf("%s: known %v, result %v, %d attempts, error %v", id, known, hasResult, len(job.History), err)
		}
	}
}

// volume is a queue with what it acknowledged.
type volume struct {
	t      *testing.T
	q      *local.Queue
	epoch  queue.Epoch
	random *rand.Rand
	cursor int64
	jobs   map[int64][]byte // unsettled, by sequence
}

// store stores a batch of random size; false means that the volume is full.
func (v *volume) store() bool {
	v.t.Helper()
	b := queue.Batch{Cursor: v.cursor}
	for range 1 + v.random.IntN(8) {
		payload := bytes.Repeat([]byte{byte(v.random.IntN(255) + 1)}, 1+v.random.IntN(200<<10))
		b.Stores = append(b.Stores, request(fmt.Sprintf("job-%d", v.cursor+int64(len(b.Stores))+1), payload))
	}
	result, err := v.q.Apply(v.t.Context(), v.epoch, b)
	if err != nil {
		if errors.Is(err, queue.ErrConflict) || errors.Is(err, queue.ErrFenced) || errors.Is(err, protocol.ErrInvalid) {
			v.t.Fatalf("a full volume is not retriable: %v", err)
		}
		return false
	}
	for i, s := range result.Stores {
		v.jobs[s.StoreSeq] = b.Stores[i].Job.Payload
	}
	v.cursor = result.Cursor
	return true
}

// settle confirms so many jobs, one by one and in random order.
func (v *volume) settle(n int) {
	v.t.Helper()
	sequences := slices.Sorted(maps.Keys(v.jobs))
	for _, i := range v.random.Perm(len(sequences))[:n] {
		seq := sequences[i]
		refs := []queue.JobRef{{MessageID: fmt.Sprintf("job-%d", seq), StoreSeq: seq}}
		if _, err := v.q.Apply(v.t.Context(), v.epoch, queue.Batch{Accepts: refs, Confirms: refs}); err != nil {
			v.t.Fatalf("confirming on a full volume: %v", err)
		}
		delete(v.jobs, seq)
	}
}

// verify loads and compares all jobs, byte for byte.
func (v *volume) verify() {
	v.t.Helper()
	now, err := v.q.Apply(v.t.Context(), v.epoch, queue.Batch{})
	if err != nil || now.Cursor != v.cursor {
		v.t.Fatalf("cursor %d, acknowledged %d, error %v", now.Cursor, v.cursor, err)
	}
	for seq := int64(1); seq <= v.cursor; seq++ {
		jobs, err := v.q.ReadJobs(v.t.Context(), []int64{seq})
		if err != nil || !bytes.Equal(jobs[0].Payload, v.jobs[seq]) {
			v.t.Fatalf("job %d has %d bytes, want %d, error %v", seq, len(jobs[0].Payload), len(v.jobs[seq]), err)
		}
	}
}

// Each entry grows by its submitter when it takes its details over from a block.
func TestFullVolumeOfFormat2IsRetriedAndWorkedOff(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	t.Parallel()
	random := rand.New(rand.NewPCG(seeds.New(t), 5))
	mount := smallVolume(t, 48)
	dir, ballast := filepath.Join(mount, "queue"), filepath.Join(mount, "ballast")
	must(t, os.WriteFile(ballast, make([]byte, 16<<20), 0o600)) // room for the edit
	v := openVolume(t, dir, random)
	v.storeUntilFull(1)
	must(t, errors.Join(v.q.Close(), os.Remove(ballast)))
	edit(t, dir, func(tx *bolt.Tx) error {
		details := &ledger.Details{Submitter: "system:serviceaccount:production:checkout-service"}
		for seq := int64(1); seq <= v.cursor; seq++ {
			must(t, local.SpoilEntry(tx, seq, func(e *ledger.Entry) { e.Details = details }))
		}
		return local.MakeFormat2(tx)
	})
	defer queuetest.Fill(t, mount)()
	v.q = open(t, dir)
	_, _, v.epoch = load(t, v.q)
	v.storeUntilFull(1)

	order := random.Perm(int(v.cursor))
	for chunk := range slices.Chunk(order, 300) {
		var b queue.Batch
		for _, i := range chunk {
			ref := v.ref(int64(i) + 1)
			b.Attempts = append(b.Attempts, queue.AttemptRecord{JobRef: ref, Attempts: 1, LastReason: "the service is unavailable"})
			b.Reschedules = append(b.Reschedules, queue.Reschedule{JobRef: ref, NotBefore: tomorrow})
		}
		v.apply("retrying", b)
	}
	must(t, local.Drain(v.q))
	v.workOff(order)
}
