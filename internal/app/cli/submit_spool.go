package cli

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
)

const (
	// spoolMemory is how many bytes of output wait in memory.
	spoolMemory = 16 << 20
	// spoolOverhead is what an entry in memory costs besides its bytes.
	spoolOverhead = 64
	// indexEntrySize is that of an offset and a length.
	indexEntrySize = 16
)

// spool holds byte strings under small numbers, each of which is used once. What exceeds its memory
// goes to temporary files, which are unlinked so that a killed command leaves nothing behind.
type spool struct {
	// free is the memory that is left.
	free   int
	memory map[int][]byte
	// index has an entry at the position of each key. Its length is one too large, so that a hole in
	// the file differs from an empty value.
	data, index *os.File
	dataSize    int64
}

func newSpool(memory int) *spool { return &spool{free: memory, memory: map[int][]byte{}} }

func (s *spool) put(key int, value []byte) error {
	if cost := cap(value) + spoolOverhead; cost <= s.free {
		s.free -= cost
		s.memory[key] = value
		return nil
	}
	if err := s.spill(key, value); err != nil {
		return fmt.Errorf("%w; rows that wait for an earlier one need a temporary file, so set TMPDIR to a directory with room", err)
	}
	return nil
}

func (s *spool) spill(key int, value []byte) (err error) {
	if s.data == nil {
		if s.data, err = unlinkedFile(); err != nil {
			return err
		}
	}
	if s.index == nil {
		if s.index, err = unlinkedFile(); err != nil {
			return err
		}
	}
	if _, err := s.data.WriteAt(value, s.dataSize); err != nil {
		return err
	}
	entry := binary.BigEndian.AppendUint64(nil, uint64(s.dataSize))
	entry = binary.BigEndian.AppendUint64(entry, uint64(len(value))+1)
	s.dataSize += int64(len(value))
	_, err = s.index.WriteAt(entry, int64(key)*indexEntrySize)
	return err
}

// take returns the value of a key, if it has one, and frees its memory.
func (s *spool) take(key int) (value []byte, ok bool, err error) {
	value, ok = s.memory[key]
	if ok {
		s.free += cap(value) + spoolOverhead
		delete(s.memory, key)
	}
	if ok || s.index == nil {
		return value, ok, nil
	}
	var entry [indexEntrySize]byte
	if _, err := s.index.ReadAt(entry[:], int64(key)*indexEntrySize); err != nil && !errors.Is(err, io.EOF) {
		return nil, false, err
	}
	length := binary.BigEndian.Uint64(entry[8:])
	if length == 0 {
		return nil, false, nil
	}
	value = make([]byte, length-1)
	_, err = s.data.ReadAt(value, int64(binary.BigEndian.Uint64(entry[:8])))
	return value, err == nil, err
}

func (s *spool) close() {
	_, _ = s.data.Close(), s.index.Close() // a nil file only returns an error
}

func unlinkedFile() (*os.File, error) {
	file, err := os.CreateTemp("", "workpulling-")
	if err == nil {
		_ = os.Remove(file.Name()) // the file works without this
	}
	return file, err
}
