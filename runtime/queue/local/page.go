package local

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// A page of the engine begins with its number, its kind (at 8), the number of its elements (at 10) and of further pages that it takes (at 12).
// The elements follow, and then their keys and values, in order and without a gap. An element of a branch is the place of its key as seen
// from the element, the key's length, and a page; one of a leaf is flags, that place, and the lengths of key and value. The value of a bucket
// is its root page and a counter; with root 0 its only leaf follows.
const (
	pageHeadBytes   = 16
	elementBytes    = 16
	bucketHeadBytes = 16

	branchPage = 1
	leafPage   = 2
	bucketFlag = 1
)

// page is the bytes of one page, with the further ones that it takes. Only its number and extent may be asked before check has passed.
type page []byte

// element is what a page says of one key.
type element struct {
	start, split, end uint64 // in the page: the key lies before the split, the value behind
	child             uint64 // of a branch
	bucket            bool   // of a leaf
}

func (p page) number() uint64 { return binary.NativeEndian.Uint64(p) }
func (p page) kind() uint16   { return binary.NativeEndian.Uint16(p[8:]) }
func (p page) count() uint64  { return uint64(binary.NativeEndian.Uint16(p[10:])) }
func (p page) extent() uint64 { return 1 + p.word(12) }

func (p page) word(at uint64) uint64 { return uint64(binary.NativeEndian.Uint32(p[at:])) }

func (p page) element(i uint64) element {
	at := pageHeadBytes + i*elementBytes
	if p.kind() == branchPage {
		start := at + p.word(at)
		end := start + p.word(at+4)
		return element{start: start, split: end, end: end, child: binary.NativeEndian.Uint64(p[at+8:])}
	}
	start := at + p.word(at+4)
	split := start + p.word(at+8)
	return element{start: start, split: split, end: split + p.word(at+12), bucket: p.word(at)&bucketFlag != 0}
}

func (p page) key(e element) []byte   { return p[e.start:e.split] }
func (p page) value(e element) []byte { return p[e.split:e.end] }

// check demands that all lies within the page, and where the engine would have put it. It returns how many bytes that is.
func (p page) check() (used uint64, err error) {
	if len(p) < pageHeadBytes || p.kind() != leafPage && (p.kind() != branchPage || p.count() == 0) {
		return 0, errors.New("it is neither a leaf nor a branch")
	}
	if used = pageHeadBytes + p.count()*elementBytes; used > uint64(len(p)) {
		return 0, fmt.Errorf("it has no room for %d elements", p.count())
	}
	for i := range p.count() {
		e := p.element(i)
		if e.start != used || e.end > uint64(len(p)) {
			return 0, fmt.Errorf("element %d is out of place", i)
		}
		used = e.end
	}
	return used, nil
}
