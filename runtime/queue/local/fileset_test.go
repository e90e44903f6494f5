package local_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fileSet is the content of a queue's directory; nil is a missing file.
type fileSet struct{ tree, journal []byte }

func readFileSet(dir string) (s fileSet) {
	s.tree, _ = os.ReadFile(filepath.Join(dir, local.FileName))
	s.journal, _ = os.ReadFile(filepath.Join(dir, local.JournalName))
	return s
}

func (s fileSet) String() string {
	return fmt.Sprintf("%x %x", sha256.Sum256(s.tree), sha256.Sum256(s.journal))
}

func (s fileSet) write(t *testing.T) (dir string) {
	dir = t.TempDir()
	for name, data := range map[string][]byte{local.FileName: s.tree, local.JournalName: s.journal} {
		if data != nil {
			must(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
		}
	}
	return dir
}

// fileHistory returns the files of a new queue, and then after each job of the given sizes, as a
// crash would leave them. Each job has a generation of its own.
func fileHistory(t *testing.T, sizes ...int) []fileSet {
	dir := t.TempDir()
	q, err := local.Open(t.Context(), local.Hasty(local.Options{Dir: dir, FlowUID: "uid-1"}, 100))
	must(t, err)
	defer q.Close()
	history := []fileSet{readFileSet(dir)}
	_, _, epoch := load(t, q)
	for i, size := range sizes {
		_, err := q.Apply(t.Context(), epoch, queue.Batch{Cursor: int64(i), Stores: []queue.StoreRequest{request(fmt.Sprint(i), make([]byte, size))}})
		must(t, err)
		history = append(history, readFileSet(dir))
		must(t, local.Drain(q))
	}
	return history
}

func TestMismatchedFilesAreRefusedUntouched(t *testing.T) {
	own, other := fileHistory(t, 1, 1, 1, 1), fileHistory(t, 1, 1<<20, 1)
	for name, set := range map[string]fileSet{
		"no tree":                      {nil, own[1].journal},
		"no journal":                   {own[1].tree, nil},
		"erased journal":               {own[1].tree, own[0].journal},
		"journal of another queue":     {own[1].tree, other[1].journal},
		"unused tree of another queue": {other[0].tree, own[1].journal},
		"older journal":                {own[3].tree, own[1].journal},
		"tree one generation too old":  {own[2].tree, own[4].journal},
		"much older tree":              {own[1].tree, own[4].journal},
		"tree from before a large job": {other[1].tree, other[3].journal},
	} {
		t.Run(name, func(t *testing.T) {
			dir := set.write(t)
			if _, err := local.Open(t.Context(), local.Options{Dir: dir, FlowUID: "uid-1"}); !errors.Is(err, queue.ErrConflict) {
				t.Errorf("error %v, want a conflict", err)
			}
			if readFileSet(dir).String() != set.String() {
				t.Error("the files were changed")
			}
		})
	}
	own[0].tree = nil // a crash during creation
	for jobs, set := range own {
		if rows, _, _ := load(t, open(t, set.write(t))); len(rows) != jobs {
			t.Errorf("matching files: %d jobs, want %d", len(rows), jobs)
		}
	}
}

func TestQueueOfAnotherFlowIsDescribedAndUntouched(t *testing.T) {
	dir := fileHistory(t, 1, 1)[2].write(t) // without a name; the second job is only in the journal
	orders := queue.FlowName{Namespace: "shop", Name: "orders"}
	refused := func(id string, flow, owner queue.FlowName) {
		t.Helper()
		before := readFileSet(dir).String()
		_, err := local.Open(t.Context(), local.Options{Dir: dir, FlowUID: id, Flow: flow})
		got, _ := errors.AsType[*queue.ForeignError](err)
		if diff := cmp.Diff(&queue.ForeignError{QueueID: "uid-1", Jobs: 2, Flow: owner}, got); diff != "" {
			t.Fatalf("error %v (-want +got)\n%s", err, diff)
		}
		if readFileSet(dir).String() != before {
			t.Error("the files were changed")
		}
	}
	refused("uid-2", orders, queue.FlowName{})
	q, err := local.Open(t.Context(), local.Options{Dir: dir, FlowUID: "uid-1", Flow: orders})
	must(t, err)
	must(t, q.Close())
	refused("uid-1", queue.FlowName{Namespace: "staging", Name: "orders"}, orders)
}
