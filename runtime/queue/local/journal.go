package local

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
)

// journal is the write-ahead log: each group is synced to it before it is acknowledged. The file
// has two halves. The current generation of groups is appended to one half, while the previous
// generation, in the other half, is flushed to the tree. The flush ends by recording a mark in the
// tree, which frees that half without writing to it.
//
// Each record starts on a block boundary, so a torn write cannot damage an acknowledged record. The
// checksum covers the generation and number, so stale data cannot pass as a record, and a secret
// salt, so a crafted payload cannot either. An invalid record is the torn tail of a crash, unless a
// valid record of the same generation follows it; then it is corruption.
type journal struct {
	file journalFile
	journalLayout
	journalMark
	offset     int64    // of the next record, within the half of the generation after the mark
	lastOffset int64    // of the last record that replay found
	written    [2]int64 // initialized bytes of each half; syncing those writes no file system metadata
	failed     bool     // a failed write may have left data at offset
}

// journalFile lets tests replace the journal's file.
type journalFile interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Sync makes what was written durable.
	Sync() error
}

// dataFile syncs with fdatasync, which suffices because a journal never changes its length.
type dataFile struct{ *os.File }

func (f dataFile) Sync() error { return syncData(f.File) }

// journalLayout holds the parameters that are fixed when a journal is created.
type journalLayout struct {
	half int64 // bytes of one half
	salt [8]byte
}

// journalMark is a point in the journal: the end of a generation.
type journalMark struct {
	generation uint64
	number     uint64 // of the last group
}

const (
	journalBlock  = 4096
	journalMagic  = 0x77706a31
	journalHeader = 28 // magic, checksum, generation, number, length of what follows

	// A half has a share of the volume, within these bounds.
	journalShare = 64
	minHalfBytes = 256 << 10
	maxHalfBytes = 32 << 20
	// zeroAheadBytes is how much is zero-filled after a write that reaches uninitialized blocks.
	zeroAheadBytes = 1 << 20
)

// createJournal creates an empty journal with halves of the given size. Zero means a share of the
// volume, or less if space is short. It overwrites any file at path.
func createJournal(path string, half int64, random io.Reader) (layout journalLayout, err error) {
	layout.half = half
	if half == 0 {
		volume, err := volumeBytes(filepath.Dir(path))
		if err != nil {
			return layout, err
		}
		layout.half = min(max(volume/journalShare, minHalfBytes), maxHalfBytes) / journalBlock * journalBlock
	}
	if _, err := io.ReadFull(random, layout.salt[:]); err != nil {
		return layout, err
	}
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o660)
	if err != nil {
		return layout, err
	}
	err = allocate(file, 0, 2*layout.half)
	for ; err != nil && outOfSpace(err) && half == 0 && layout.half > minHalfBytes; err = allocate(file, 0, 2*layout.half) {
		layout.half = max(layout.half/2/journalBlock*journalBlock, minHalfBytes)
		if err := file.Truncate(0); err != nil { // release the partial allocation
			return layout, errors.Join(err, file.Close())
		}
	}
	if err == nil {
		err = file.Sync()
	} else {
		err = errors.Join(err, file.Truncate(0)) // release the partial allocation
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return layout, err
	}
	return layout, syncDir(filepath.Dir(path))
}

func openJournal(path string, flag int, layout journalLayout) (*journal, error) {
	file, err := os.OpenFile(path, flag, 0)
	if errors.Is(err, os.ErrNotExist) {
		return nil, mismatchedFiles(journalName + " is missing")
	}
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err == nil && info.Size() < 2*layout.half {
		err = fmt.Errorf("%w: queue.log has %d of %d bytes: it was cut off", queue.ErrConflict, info.Size(), 2*layout.half)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &journal{file: dataFile{file}, journalLayout: layout}, nil
}

func (j *journal) close() error { return j.file.Close() }

// start returns the file offset of a generation's half.
func (j *journal) start(generation uint64) int64 { return int64(generation%2) * j.half }

// newRecord resets buffer to a blank header, to which the caller appends the group's changes.
func newRecord(buffer []byte) []byte { return append(buffer[:0], make([]byte, journalHeader)...) }

// fitsEmptyHalf reports whether a record fits in a half at all, and fits whether it fits in the
// rest of the current one.
func (j *journal) fitsEmptyHalf(record []byte) bool { return paddedSize(record) <= j.half }
func (j *journal) fits(record []byte) bool          { return j.offset+paddedSize(record) <= j.half }

func paddedSize(record []byte) int64 {
	return (int64(len(record)) + journalBlock - 1) / journalBlock * journalBlock
}

// append writes and syncs a record, which must fit. After an error the record may still be on disk,
// until eraseFailed succeeds.
func (j *journal) append(record []byte) error {
	binary.BigEndian.PutUint32(record, journalMagic)
	binary.BigEndian.PutUint64(record[8:], j.generation+1)
	binary.BigEndian.PutUint64(record[16:], j.number+1)
	binary.BigEndian.PutUint32(record[24:], uint32(len(record)-journalHeader))
	binary.BigEndian.PutUint32(record[4:], j.checksum(record))
	end := j.offset + paddedSize(record)
	record = append(record, make([]byte, end-j.offset-int64(len(record)))...)
	j.failed = true
	if err := j.write(record, end); err != nil {
		return err
	}
	j.failed = false
	j.offset, j.number = end, j.number+1
	return nil
}

func (j *journal) write(blocks []byte, end int64) error {
	start := j.start(j.generation + 1)
	if _, err := j.file.WriteAt(blocks, start+j.offset); err != nil {
		return err
	}
	if written := &j.written[(j.generation+1)%2]; end > *written {
		ahead := min(end+zeroAheadBytes, j.half)
		if err := writeZeros(j.file, start+end, ahead-end); err != nil {
			return err
		}
		*written = ahead
	}
	return j.file.Sync()
}

// eraseFailed invalidates the record of a failed append. It must succeed before any other write.
func (j *journal) eraseFailed() error {
	if !j.failed || j.offset == j.half {
		return nil
	}
	if err := j.write(make([]byte, journalBlock), j.offset+journalBlock); err != nil {
		return err
	}
	j.failed = false
	return nil
}

// rotate ends the generation. The next record goes to the other half, which must be free.
func (j *journal) rotate() journalMark {
	j.generation++
	j.offset = 0
	return j.journalMark
}

func (j *journal) checksum(record []byte) uint32 {
	return crc32.Update(crc32.Checksum(j.salt[:], codec.Castagnoli), codec.Castagnoli, record[8:])
}

// replay calls visit for each group of the generation after mark, positions the journal after the
// last one, and returns their count.
func (j *journal) replay(mark journalMark, visit func(changes []byte) error) (int, error) {
	generation := mark.generation + 1
	j.journalMark, j.offset, j.lastOffset = mark, 0, 0
	groups := 0
	for at := int64(0); at < j.half; at = max(at+journalBlock, j.offset) {
		found, record, err := j.read(j.start(generation)+at, generation)
		switch {
		case err != nil:
			return groups, err
		case record == nil:
			continue
		case at > j.offset:
			return groups, fmt.Errorf("%w: damaged queue.log: a group behind group %d is there, but not the next", queue.ErrConflict, j.number)
		case found.number != j.number+1:
			return groups, fmt.Errorf("%w: damaged queue.log: group %d follows group %d", queue.ErrConflict, found.number, j.number)
		}
		if err := visit(record[journalHeader:]); err != nil {
			return groups, err
		}
		groups++
		j.number++
		j.lastOffset = j.offset
		j.offset += paddedSize(record)
	}
	return groups, nil
}

// read returns what the header in a block claims, or zero if there is none. It also returns the record
// if that is whole and of the generation.
func (j *journal) read(at int64, generation uint64) (claim journalMark, record []byte, err error) {
	header := make([]byte, journalHeader)
	if _, err := j.file.ReadAt(header, at); err != nil || binary.BigEndian.Uint32(header) != journalMagic {
		return claim, nil, err
	}
	claim = journalMark{generation: binary.BigEndian.Uint64(header[8:]), number: binary.BigEndian.Uint64(header[16:])}
	length := int64(binary.BigEndian.Uint32(header[24:])) + journalHeader
	if claim.generation != generation || at%j.half+length > j.half {
		return claim, nil, nil
	}
	record = make([]byte, length)
	if _, err := j.file.ReadAt(record, at); err != nil {
		return claim, nil, err
	}
	if binary.BigEndian.Uint32(record[4:]) != j.checksum(record) {
		return claim, nil, nil
	}
	return claim, record, nil
}

// resyncLast makes the last replayed record durable: its writer may have crashed before the sync,
// or the sync may have failed. It rewrites the record, because a failed sync cannot just be
// retried.
func (j *journal) resyncLast() error {
	blocks, start := make([]byte, j.offset-j.lastOffset), j.start(j.generation+1)+j.lastOffset
	if _, err := j.file.ReadAt(blocks, start); err != nil {
		return err
	}
	if _, err := j.file.WriteAt(blocks, start); err != nil {
		return err
	}
	return j.file.Sync()
}
