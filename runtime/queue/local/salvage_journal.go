package local

import (
	"cmp"
	"encoding/binary"
	"io"
	"slices"
	"sync"

	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
)

// journalGroup is a record of a journal, found without knowing the journal's layout.
type journalGroup struct {
	number uint64
	// changes is nil if the record does not decode.
	changes *changes
	// seed is the checksum that the journal's salt must have if the record is sound.
	seed uint32
}

// scanJournal returns all records of a journal in ascending order of numbers.
func scanJournal(file io.ReaderAt, size int64) (groups []journalGroup) {
	data := make([]byte, min(size, 2*maxHalfBytes))
	for at := 0; at < len(data); at += journalBlock { // a bad sector costs only its block
		_, _ = file.ReadAt(data[at:min(at+journalBlock, len(data))], int64(at))
	}
	for len(data) >= journalHeader {
		step := int64(journalBlock)
		if binary.BigEndian.Uint32(data) == journalMagic {
			group := journalGroup{number: binary.BigEndian.Uint64(data[16:])}
			record := data[:min(int64(binary.BigEndian.Uint32(data[24:]))+journalHeader, int64(len(data)))]
			if c, err := decodeChanges(record[journalHeader:]); err == nil {
				group.changes, group.seed = c, checksumSeed(binary.BigEndian.Uint32(record[4:]), record[8:])
				step = paddedSize(record) // a payload may look like a record
			}
			groups = append(groups, group)
		}
		data = data[min(step, int64(len(data))):]
	}
	slices.SortStableFunc(groups, func(a, b journalGroup) int { return cmp.Compare(a.number, b.number) })
	return groups
}

// commonSeed returns the seed that most groups agree on, and their number. The salt is kept in the
// tree, so without the tree the records can only vouch for each other.
func commonSeed(groups []journalGroup) (seed uint32, votes int) {
	counts := map[uint32]int{}
	for _, g := range groups {
		if g.changes != nil {
			counts[g.seed]++
			if counts[g.seed] > votes {
				seed, votes = g.seed, counts[g.seed]
			}
		}
	}
	return seed, votes
}

// checksumSeed runs a CRC backwards: crc32.Update(seed, codec.Castagnoli, data) is sum.
func checksumSeed(sum uint32, data []byte) (seed uint32) {
	indexes, crc := castagnoliIndexes(), ^sum
	for _, b := range slices.Backward(data) {
		i := indexes[crc>>24]
		crc = (crc^codec.Castagnoli[i])<<8 | uint32(i^b)
	}
	return ^crc
}

// castagnoliIndexes finds an entry of the CRC table by its top byte, which is unique.
var castagnoliIndexes = sync.OnceValue(func() (indexes [256]byte) {
	for i, entry := range codec.Castagnoli {
		indexes[entry>>24] = byte(i)
	}
	return indexes
})
