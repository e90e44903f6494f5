package local

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/test/seeds"
)

// Whichever bit of a page turns, the file is refused before the engine scans it, or the engine finds no fault and as many records as before.
// Under the race detector this also shows that nobody reads beyond a small bucket, which the engine copies to the heap.
func TestEveryBitOfEachKindOfPage(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	t.Parallel()
	const filler = 0xff
	path := treePath(t)
	var root, branch, pageBytes int
	changeTree(t, path, func(tx *bolt.Tx) error {
		err := errors.Join(initialise(tx, "uid-1", journalLayout{half: minHalfBytes}), tx.Bucket(bucketDead).Put(seqKey(1), []byte("small")))
		pageBytes = tx.DB().Info().PageSize
		for seq := range int64(12) {
			err = errors.Join(err, tx.Bucket(bucketRows).Put(seqKey(8*seq), bytes.Repeat([]byte{filler}, pageBytes/8)))
		}
		return err
	})
	changeTree(t, path, func(tx *bolt.Tx) error {
		root, branch = int(tx.Cursor().Bucket().Root()), int(tx.Bucket(bucketRows).Root())
		return nil
	})
	want, err := census(path)
	if err != nil {
		t.Fatal(err)
	}
	image, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	leaf := int(binary.NativeEndian.Uint64(image[branch*pageBytes+24+elementBytes:])) // the second, whose check is deferred
	// With another number as its root a bucket can be a whole tree still. No page tells; Load does, by the count of rows.
	rootOfRows := root*pageBytes + bytes.Index(image[root*pageBytes:], bucketRows) + len(bucketRows)
	for name, page := range map[string]int{"the page of buckets": root, "a branch": branch, "a leaf": leaf} {
		t.Run(name, func(t *testing.T) {
			written := bytes.TrimRight(image[page*pageBytes:][:pageBytes], "\x00")
			refused := 0
			for bit := range 8 * (len(written) + 8) {
				if image[page*pageBytes+bit/8] == filler && page == leaf {
					continue // values have checksums
				}
				turn(t, path, 8*page*pageBytes+bit)
				switch err := verifyFile(t.Context(), path, Options{Dir: filepath.Dir(path), FlowUID: "uid-1"}); {
				case errors.Is(err, queue.ErrConflict), errors.Is(err, queue.ErrUnsupportedFormat), errors.Is(err, ErrOtherFlow):
					refused++
				case err != nil:
					t.Errorf("bit %d: error %v, want a clear verdict", bit, err)
				default:
					if got, err := census(path); err != nil || !cmp.Equal(got, want) && page*pageBytes+bit/8 != rootOfRows {
						t.Errorf("bit %d was let through: records %v, error %v, want %v", bit, got, err, want)
					}
				}
				turn(t, path, 8*page*pageBytes+bit)
			}
			if refused == 0 {
				t.Error("no damage was ever met: this test tests nothing")
			}
		})
	}
}

// A free list has no checksum, so each of its bits is compared with the tree. A long list keeps its count elsewhere.
func TestEveryBitOfTheFreeList(t *testing.T) {
	t.Parallel()
	const pageBytes = 512 // makes a long list cheap
	for name, free := range map[string]int{"short": 8, "long": longFreeList} {
		t.Run(name, func(t *testing.T) {
			path := treePath(t)
			db, err := openBolt(path, bolt.Options{NoSync: true, PageSize: pageBytes})
			if err != nil {
				t.Fatal(err)
			}
			db.NoFreelistSync = false
			if err := errors.Join(
				db.Update(func(tx *bolt.Tx) error {
					return errors.Join(initialise(tx, "uid-1", journalLayout{half: minHalfBytes}), tx.Bucket(bucketJobs).Put(seqKey(1), make([]byte, free*pageBytes)))
				}),
				db.Update(func(tx *bolt.Tx) error { return tx.Bucket(bucketJobs).Delete(seqKey(1)) }),
			); err != nil {
				t.Fatal(err)
			}
			start := FreeListPage(db) * pageBytes
			used := pageHeadBytes + pageNumberBytes*min(db.Stats().FreePageN+db.Stats().PendingPageN, 12)
			if err := db.Close(); err != nil {
				t.Fatal(err)
			}
			verify := func() error {
				err := verifyFile(t.Context(), path, Options{Dir: filepath.Dir(path), FlowUID: "uid-1"})
				return err
			}
			if err := verify(); err != nil || start < 0 {
				t.Fatalf("the intact list at offset %d: %v", start, err)
			}
			for bit := 8 * start; bit < 8*(start+used); bit++ {
				turn(t, path, bit)
				if err := verify(); !errors.Is(err, queue.ErrConflict) {
					t.Errorf("bit %d: error %v, want a conflict", bit-8*start, err)
				}
				turn(t, path, bit)
			}
		})
	}
}

// To refuse a whole file would be worse than any damage: all that the engine writes passes, while trees grow deep and shrink to nothing.
func TestWhatTheEngineWritesIsWhole(t *testing.T) {
	const rounds, keys = 60, 3000
	random := rand.New(rand.NewPCG(seeds.New(t), 1))
	path := treePath(t)
	changeTree(t, path, func(tx *bolt.Tx) error { return initialise(tx, "uid-1", journalLayout{half: minHalfBytes}) })
	for round := range rounds {
		changeTree(t, path, func(tx *bolt.Tx) (err error) {
			tx.DB().NoFreelistSync = random.IntN(4) == 0
			bucket := tx.Bucket(bucketIDs)
			for range 1 + random.IntN(4) {
				from, count, step := random.IntN(keys), random.IntN(1<<random.IntN(14)), 1+random.IntN(2)
				put, largest := random.IntN(2) == 0, 1<<random.IntN(14)
				for n := from; n < from+count; n += step {
					key := fmt.Appendf(nil, "%04d%*s", n%keys, n%keys%250, "")
					if put {
						err = errors.Join(err, bucket.Put(key, make([]byte, random.IntN(largest))))
					} else {
						err = errors.Join(err, bucket.Delete(key))
					}
				}
			}
			return err
		})
		if err := verifyFile(t.Context(), path, Options{Dir: filepath.Dir(path), FlowUID: "uid-1"}); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
	}
}

// treePath returns the path for a new tree, beside an unused journal.
func treePath(t *testing.T) string {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, journalName), make([]byte, 2*minHalfBytes), 0o600); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, fileName)
}

func changeTree(t *testing.T, path string, change func(*bolt.Tx) error) {
	t.Helper()
	db, err := openBolt(path, bolt.Options{NoSync: true})
	if err == nil {
		err = errors.Join(db.Update(change), db.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// census opens a file for writing, which makes the engine scan it, and counts the records of each bucket.
func census(path string) (map[string]int, error) {
	db, err := openBolt(path, bolt.Options{})
	if err != nil {
		return nil, err
	}
	counts := map[string]int{}
	return counts, errors.Join(db.View(func(tx *bolt.Tx) error {
		return tx.ForEach(func(name []byte, bucket *bolt.Bucket) error {
			counts[string(name)] = 0
			return bucket.ForEach(func(_, _ []byte) error { counts[string(name)]++; return nil })
		})
	}), db.Close())
}

// turn turns one bit of a file.
func turn(t *testing.T, path string, bit int) {
	t.Helper()
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	var b [1]byte
	_, readErr := file.ReadAt(b[:], int64(bit/8))
	b[0] ^= 1 << (bit % 8)
	_, writeErr := file.WriteAt(b[:], int64(bit/8))
	if err := errors.Join(readErr, writeErr, file.Close()); err != nil {
		t.Fatal(err)
	}
}
