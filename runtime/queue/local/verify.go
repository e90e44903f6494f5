package local

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"unsafe"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/internal/base/posix"
	"github.com/workpulling/workpulling/runtime/queue"
)

// verifyPages checks every page in use before the engine reads any. The engine trusts its pages: a damaged length leads it to memory that is
// not the file's, and its own check, which it makes when it opens a file for writing, runs in a goroutine where damage ends the process.
// So all that the engine would object to is found here. The caller is guarded.
func verifyPages(tx *bolt.Tx, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if info.Size() < tx.Size() {
		return fmt.Errorf("%w: queue.db has %d bytes, but accounts for %d: it was cut off", queue.ErrConflict, info.Size(), tx.Size())
	}
	data, err := posix.Map(file, int(tx.Size()))
	if err != nil {
		return fmt.Errorf("mapping the file: %w", err)
	}
	defer func() { _ = posix.Unmap(data) }()
	pageBytes := tx.DB().Info().PageSize
	s := pageVerifier{data: data, pageBytes: uint64(pageBytes), seen: make([]bool, len(data)/pageBytes)}
	if _, err := s.tree(uint64(tx.Cursor().Bucket().Root()), nil); err != nil {
		return fmt.Errorf("%w: damaged queue.db: %w", queue.ErrConflict, err)
	}
	return nil
}

// pageVerifier is a walk over the pages of a file.
type pageVerifier struct {
	data      []byte
	pageBytes uint64
	seen      []bool // by number; no page belongs to two, so the walk ends
	visited   int
}

// tree checks a page and all below it, and returns the last key there. The first is the one by which its branch knows it; nil for a root.
func (v *pageVerifier) tree(number uint64, first []byte) (last []byte, err error) {
	p, err := v.visit(number)
	if err == nil {
		last, err = v.elements(p, first)
	}
	if err != nil {
		return nil, fmt.Errorf("page %d: %w", number, err)
	}
	return last, nil
}

// visit returns a page that is whole in itself and was not met before.
func (v *pageVerifier) visit(number uint64) (page, error) {
	pages := uint64(len(v.seen))
	if number >= pages {
		return nil, errors.New("it lies beyond the file")
	}
	if v.visited++; v.visited%256 == 0 { // see releaseTreePages
		posix.ReleasePages(uintptr(unsafe.Pointer(&v.data[0])), uintptr(len(v.data)))
	}
	p := page(v.data[number*v.pageBytes:])
	if p.number() != number {
		return nil, fmt.Errorf("it calls itself page %d", p.number())
	}
	for n := number; n < number+p.extent(); n++ {
		if n >= pages || v.seen[n] {
			return nil, fmt.Errorf("it takes page %d, which is not to be had", n)
		}
		v.seen[n] = true
	}
	p = p[:p.extent()*v.pageBytes]
	_, err := p.check()
	return p, err
}

func (v *pageVerifier) elements(p page, first []byte) (last []byte, err error) {
	if first != nil && (p.count() == 0 || !bytes.Equal(first, p.key(p.element(0)))) {
		return nil, errors.New("it does not begin with the key that leads to it")
	}
	for i := range p.count() {
		e := p.element(i)
		if bytes.Compare(last, p.key(e)) >= 0 {
			return nil, fmt.Errorf("element %d is out of order", i)
		}
		last = p.key(e)
		switch {
		case p.kind() == branchPage:
			last, err = v.tree(e.child, last)
		case e.bucket:
			err = v.bucket(p.value(e))
		}
		if err != nil {
			return nil, err
		}
	}
	return last, nil
}

// bucket checks the tree that a value names, or the leaf that it holds.
func (v *pageVerifier) bucket(value []byte) error {
	if len(value) < bucketHeadBytes {
		return errors.New("a bucket is cut off")
	}
	root, leaf := binary.NativeEndian.Uint64(value), page(value[bucketHeadBytes:])
	if len(leaf) == 0 {
		_, err := v.tree(root, nil)
		return err
	}
	if used, err := leaf.check(); err != nil || root != 0 || leaf.kind() != leafPage || used != uint64(len(leaf)) {
		return errors.New("a bucket does not hold exactly one leaf")
	}
	_, err := v.elements(leaf, nil)
	return err
}
