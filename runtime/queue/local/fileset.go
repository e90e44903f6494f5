package local

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/runtime/queue"
)

// checkFiles verifies that the tree, its journal and the caller's flow belong together. It writes nothing.
func checkFiles(tx *bolt.Tx, options Options) error {
	if err := checkFormat(tx); err != nil {
		return err
	}
	t, err := openTable(tx)
	if err != nil {
		return err
	}
	latest, err := checkJournalOf(t, options.Dir)
	if err != nil {
		return err
	}
	flow, err := t.flowName()
	if err != nil {
		return err
	}
	id := string(t.meta.Get(keyFlow))
	if id != options.FlowUID || !flow.IsZero() && !options.Flow.IsZero() && flow != options.Flow {
		return fmt.Errorf("%w: %w", ErrOtherFlow, &queue.ForeignError{
			QueueID: id, Jobs: latest.stored, DeadLetters: latest.dead, Flow: flow,
		})
	}
	return nil
}

func mismatchedFiles(cause string) error {
	return fmt.Errorf("%w: %s; nothing was changed", queue.ErrConflict, cause)
}

// withRemedy says what to do if err is about damaged or mismatched files in dir.
func withRemedy(err error, dir string) error {
	if !errors.Is(err, queue.ErrConflict) {
		return err
	}
	return fmt.Errorf("%w; restore %s and %s from the same snapshot, or export what is readable with `workpulling queue salvage %q -o FILE`",
		err, fileName, journalName, dir)
}

// checkJournalUnused refuses a journal that holds anything, before a new one would replace it. A
// crash during creation leaves only zeros.
func checkJournalUnused(dir string) error {
	file, err := os.Open(filepath.Join(dir, journalName))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	for r := bufio.NewReader(file); ; {
		switch b, err := r.ReadByte(); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case b != 0:
			return mismatchedFiles(fileName + " is missing, but " + journalName + " holds data")
		}
	}
}

// checkJournalOf refuses a journal that is not the tree's, and returns the latest state of the two.
// Groups stay in the journal until newer ones overwrite them, so the right journal reaches at least
// the tree's mark, and at most two generations beyond it.
func checkJournalOf(t *table, dir string) (state, error) {
	layout, mark, err := t.journal()
	if err != nil {
		return state{}, err
	}
	j, err := openJournal(filepath.Join(dir, journalName), os.O_RDONLY, layout)
	if err != nil {
		return state{}, err
	}
	defer func() { _ = j.close() }()
	switch end, err := j.findEnd(); {
	case err != nil:
		return state{}, err
	case end.number == 0 && end.claimed > mark.number+1, end.number == 0 && mark.number > 0:
		return state{}, mismatchedFiles(journalName + " was erased or belongs to another queue")
	case end.claimed < mark.number:
		return state{}, mismatchedFiles(journalName + " is older than " + fileName)
	case end.generation > mark.generation+2:
		return state{}, errStaleTree
	case end.number > mark.number:
		return end.state, nil
	}
	return t.state, nil
}

var errStaleTree = mismatchedFiles(fileName + " is older than " + journalName)

// journalEnd is the newest intact group of a journal; its number is 0 if there is none.
type journalEnd struct {
	journalMark
	state state
	// claimed is the highest number in any header, also of a group that fails its checksum.
	claimed uint64
}

func (j *journal) findEnd() (end journalEnd, err error) {
	for at := int64(0); at < 2*j.half; at += journalBlock {
		mark, record, err := j.read(at, 0) // no generation is 0, so this reads only the header
		end.claimed = max(end.claimed, mark.number)
		if mark.number > end.number {
			_, record, err = j.read(at, mark.generation)
		}
		if err != nil {
			return end, err
		}
		if record != nil {
			r := newReader(record[journalHeader:])
			end.journalMark, end.state = mark, r.state()
		}
	}
	return end, nil
}

// follows reports whether a group holds every job between a cursor and its own. A gap means that the
// tree lacks a group that was too large for the journal.
func (c *changes) follows(cursor int64) bool {
	for i := range c.rows {
		if c.rows[i].StoreSeq == cursor+1 {
			cursor++
		}
	}
	return cursor >= c.state.cursor
}
