package local

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"os"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// maxPageExtent is more than any leaf or branch of a queue takes, because its records are small.
const maxPageExtent = 8

// treeRecords are the records of a tree whose checksums are right.
type treeRecords struct {
	entries  map[int64]*ledger.Entry
	parts    map[partID]fileRange
	attached map[string]fileRange // the parts of attachments
	audit    map[uint64]queue.AuditLine
	state    *state
	layout   *journalLayout
	mark     journalMark
}

type partID [10]byte

type fileRange struct{ offset, length int64 }

func newTreeRecords() treeRecords {
	return treeRecords{
		entries: map[int64]*ledger.Entry{}, parts: map[partID]fileRange{}, attached: map[string]fileRange{}, audit: map[uint64]queue.AuditLine{},
	}
}

// add recognises a record by its key and checksum, and returns false if that is wrong. Of several
// versions it keeps the most advanced.
func (r *treeRecords) add(key, value []byte, offset int64) bool {
	fields, err := unseal(key, value)
	if err != nil {
		return false
	}
	switch _, attached := parseAttachmentKey(key); {
	case len(key) == len(partID{}):
		r.parts[partID(key)] = fileRange{offset, int64(len(value))}
	case attached && len(fields) > 0: // a worker's record has no fields
		r.attached[string(key)] = fileRange{offset, int64(len(value))}
	case bytes.Equal(key, keyMigration):
	case bytes.Equal(key, keyState):
		if s, err := decodeState(key, value); err == nil && (r.state == nil || s.cursor > r.state.cursor) {
			r.state = &s
		}
	case bytes.Equal(key, keyJournal):
		if layout, mark, err := decodeJournal(key, value); err == nil && mark.number >= r.mark.number {
			r.layout, r.mark = &layout, mark
		}
	default:
		if e, err := decodeEntry(key, value); err == nil {
			if known := r.entries[e.StoreSeq]; known == nil || isLater(&e, known) {
				r.entries[e.StoreSeq] = &e
			}
		} else if line, err := decodeAudit(key, value); err == nil {
			r.audit[line.Number] = line
		}
	}
	return true
}

func isLater(a, b *ledger.Entry) bool {
	order := cmp.Or(cmp.Compare(a.Status, b.Status), cmp.Compare(a.Attempts, b.Attempts))
	return order > 0 || order == 0 && a.Accepted
}

// treeScanner reads a damaged tree without bbolt, which trusts its pages.
type treeScanner struct {
	file      io.ReaderAt
	pageBytes int64
	// referenced holds the pages that the walk was led to, and whether they were sound.
	referenced map[uint64]bool
	// intact says of each bucket whether the walk read all of it.
	intact     map[string]bool
	validMetas int
	format     uint64
	ids        map[int64]string
	// live are the records that the root leads to. loose are those of damaged, cut-off and free
	// pages, which may be out of date.
	live, loose treeRecords
}

func scanTree(ctx context.Context, file io.ReaderAt, size int64) *treeScanner {
	s := &treeScanner{
		file: file, pageBytes: int64(os.Getpagesize()), referenced: map[uint64]bool{}, intact: map[string]bool{},
		ids: map[int64]string{}, live: newTreeRecords(), loose: newTreeRecords(),
	}
	if root := s.findRoot(); root != 0 {
		s.walk(ctx, "", root, nil)
	}
	if len(s.damagedBuckets()) == 0 {
		return s
	}
	for number := uint64(2); int64(number)*s.pageBytes < size && ctx.Err() == nil; number++ {
		if sound, referenced := s.referenced[number]; !sound {
			if p := s.read(number); referenced || p.number() == number {
				s.carve(p, int64(number)*s.pageBytes, true)
			}
		}
	}
	return s
}

func (s *treeScanner) damagedBuckets() (names []string) {
	for _, name := range buckets {
		if !s.intact[string(name)] {
			names = append(names, string(name))
		}
	}
	for _, name := range attachmentBuckets[1:] {
		if intact, found := s.intact[name]; found && !intact {
			names = append(names, name)
		}
	}
	return names
}

// findRoot returns the root page of the newest valid meta page, or 0.
func (s *treeScanner) findRoot() (root uint64) {
	var newest uint64
	for number := range uint64(metaPages) {
		meta := s.read(number)
		pageBytes := int64(meta.word(metaPageSize))
		if !meta.intactMeta() || pageBytes < 1<<10 || pageBytes > 1<<20 {
			continue
		}
		s.validMetas++
		s.pageBytes = pageBytes
		if id := binary.NativeEndian.Uint64(meta[metaTxID:]); id >= newest {
			newest, root = id, binary.NativeEndian.Uint64(meta[metaRoot:])
		}
	}
	return root
}

// read returns a page. What the disk cannot deliver reads as zeros, and so as damage.
func (s *treeScanner) read(number uint64) page {
	p, offset := make(page, s.pageBytes), int64(number)*s.pageBytes
	_, _ = s.file.ReadAt(p, offset)
	if extent := min(p.extent(), maxPageExtent); extent > 1 {
		p = make(page, int64(extent)*s.pageBytes)
		_, _ = s.file.ReadAt(p, offset)
	}
	return p
}

// walk reads a subtree of a bucket; "" is the bucket of buckets. first is the key that led to it.
func (s *treeScanner) walk(ctx context.Context, bucket string, number uint64, first []byte) {
	if s.referenced[number] || ctx.Err() != nil {
		s.intact[bucket] = false
		return
	}
	p := s.read(number)
	_, err := p.check()
	s.referenced[number] = err == nil && p.number() == number && (first == nil || p.count() > 0 && bytes.Equal(first, p.key(p.element(0))))
	if !s.referenced[number] {
		s.intact[bucket] = false
		return
	}
	s.walkElements(ctx, bucket, p, int64(number)*s.pageBytes)
}

func (s *treeScanner) walkElements(ctx context.Context, bucket string, p page, offset int64) {
	for i := range p.count() {
		e := p.element(i)
		key, value, at := p.key(e), p.value(e), offset+int64(e.split)
		switch {
		case p.kind() == branchPage:
			s.walk(ctx, bucket, e.child, key)
		case bucket == "" && len(value) >= bucketHeadBytes:
			s.walkBucket(ctx, string(key), value, at)
		case bucket == string(bucketIDs):
			s.ids[keySeq(value)] = string(key)
		case bucket == string(bucketMeta) && bytes.Equal(key, keyFormat):
			s.format = uint64(keySeq(value))
		case slices.Contains(timeIndexBuckets[:], bucket), bytes.Equal(key, keyFlow): // no checksum, and not needed
		case !s.live.add(key, value, at):
			s.intact[bucket] = false
		}
	}
}

func (s *treeScanner) walkBucket(ctx context.Context, name string, value []byte, offset int64) {
	if name == "" || name == string(bucketWorkers) {
		return
	}
	s.intact[name] = true
	leaf := page(value[bucketHeadBytes:])
	if len(leaf) == 0 {
		s.walk(ctx, name, binary.NativeEndian.Uint64(value), nil)
	} else if used, err := leaf.check(); err == nil && used == uint64(len(leaf)) {
		s.walkElements(ctx, name, leaf, offset+bucketHeadBytes)
	} else {
		s.intact[name] = false
		s.carve(leaf, offset+bucketHeadBytes, false)
	}
}

// carve recovers records into s.loose by reading every slot of p as a leaf element. It ignores the
// page header, which may be damaged.
func (s *treeScanner) carve(p page, offset int64, mayHoldBuckets bool) {
	if len(p) < pageHeadBytes {
		return
	}
	p = bytes.Clone(p)
	binary.NativeEndian.PutUint16(p[8:], leafPage)
	for i := range uint64(len(p)-pageHeadBytes) / elementBytes {
		switch e := p.element(i); {
		case e.end > uint64(len(p)) || e.start == e.split:
		case s.loose.add(p.key(e), p.value(e), offset+int64(e.split)):
		case mayHoldBuckets && e.bucket && len(p.value(e)) > bucketHeadBytes:
			s.carve(p.value(e)[bucketHeadBytes:], offset+int64(e.split)+bucketHeadBytes, false)
		}
	}
}

// part returns the record under a part key, or nil. A job never changes, so any copy will do.
func (s *treeScanner) part(key []byte) []byte {
	return s.readRange(cmp.Or(s.live.parts[partID(key)], s.loose.parts[partID(key)]))
}

func (s *treeScanner) readRange(at fileRange) []byte {
	record := make([]byte, at.length)
	if _, err := s.file.ReadAt(record, at.offset); err != nil || at.length == 0 {
		return nil
	}
	return record
}
