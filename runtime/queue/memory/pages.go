package memory

import (
	"iter"
	"maps"
	"slices"
)

// pages is a page table from sequences to jobs. Consecutive sequences share a page, which is freed
// with its last job. A page kept alive by one old job costs as much as a few jobs.
type pages struct {
	frames frames[page]
	byHead map[int64]uint32 // frame numbers by head, which is seq >> frameBits
}

// page has either a record or a tombstone, or neither, for each of its sequences.
type page struct {
	records     *[perFrame]*record // nil if there is none, so that a page of tombstones alone has no pointers
	tombs       [perFrame]handle   // in the tombstone log
	head        int64
	used        int32 // records and tombstones
	recordCount int32
}

func newPages() pages { return pages{byHead: map[int64]uint32{}} }

// add allocates the slot of a new sequence and returns its handle, which never changes.
func (p *pages) add(seq int64) handle {
	head := seq >> frameBits
	number, ok := p.byHead[head]
	if !ok {
		number = p.frames.add(&page{head: head})
		p.byHead[head] = number
	}
	p.frames.at(number).used++
	return newHandle(number, int(seq&(perFrame-1)))
}

// find returns the page of a sequence, or nil, and its index in the page.
func (p *pages) find(seq int64) (*page, int) {
	number, ok := p.byHead[seq>>frameBits]
	if !ok {
		return nil, 0
	}
	return p.frames.at(number), int(seq & (perFrame - 1))
}

// handleOf returns the handle of a sequence, which must be present.
func (p *pages) handleOf(seq int64) handle {
	return newHandle(p.byHead[seq>>frameBits], int(seq&(perFrame-1)))
}

func (p *pages) at(at handle) (*page, int) { return p.frames.at(at.frame()), at.member() }

// remove frees a slot, and its page if that is then empty.
func (p *pages) remove(at handle) {
	page, i := p.at(at)
	page.tombs[i] = 0
	page.used--
	if page.used == 0 {
		delete(p.byHead, page.head)
		p.frames.drop(at.frame())
	}
}

// from yields the page of a sequence and all later ones, ascending.
func (p *pages) from(seq int64) iter.Seq[*page] {
	return func(yield func(*page) bool) {
		for _, head := range slices.Sorted(maps.Keys(p.byHead)) {
			if head >= seq>>frameBits && !yield(p.frames.at(p.byHead[head])) {
				return
			}
		}
	}
}

// records yields the records with a sequence above after, ascending.
func (p *pages) records(after int64) iter.Seq[*record] {
	return func(yield func(*record) bool) {
		for page := range p.from(after) {
			if page.records == nil {
				continue
			}
			for _, r := range page.records {
				if r != nil && r.StoreSeq > after && !yield(r) {
					return
				}
			}
		}
	}
}

func (p *page) seq(i int) int64 { return p.head<<frameBits | int64(i) }

func (p *page) record(i int) *record {
	if p == nil || p.records == nil {
		return nil
	}
	return p.records[i]
}

func (p *page) setRecord(i int, r *record) {
	if p.records == nil {
		p.records = new([perFrame]*record)
	}
	p.records[i] = r
	p.recordCount++
}

// takeRecord removes and returns a record. Its slot stays allocated for the tombstone.
func (p *page) takeRecord(i int) *record {
	r := p.records[i]
	p.records[i] = nil
	p.recordCount--
	if p.recordCount == 0 {
		p.records = nil
	}
	return r
}
