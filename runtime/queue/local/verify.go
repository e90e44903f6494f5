package local

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"unsafe"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/internal/base/posix"
	"github.com/workpulling/workpulling/internal/runtime/loadprogress"
	"github.com/workpulling/workpulling/runtime/queue"
)

// verifyPages checks every page in use before bbolt reads any. bbolt trusts its pages: a damaged
// length makes it read outside the file. Its own check, when it opens a file for writing, runs in a
// goroutine whose panic cannot be recovered, so this must find everything that bbolt would reject.
// Call it within catchCorruption.
func verifyPages(ctx context.Context, tx *bolt.Tx, path string) error {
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
	s.report = func(pages int) {
		loadprogress.Report(ctx, fmt.Sprintf("%d of at most %d MiB checked", pages*pageBytes>>20, len(data)>>20))
	}
	if _, err := s.tree(uint64(tx.Cursor().Bucket().Root()), nil); err != nil {
		return fmt.Errorf("%w: damaged queue.db: %w", queue.ErrConflict, err)
	}
	return nil
}

// pageVerifier walks the pages of a file.
type pageVerifier struct {
	data      []byte
	pageBytes uint64
	seen      []bool // by page number; detects shared pages and cycles
	visited   int
	report    func(visited int)
}

// tree checks a subtree and returns its last key. first is its key in the parent, or nil for a root.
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

// visit returns a page if it is well-formed and was not visited before.
func (v *pageVerifier) visit(number uint64) (page, error) {
	pages := uint64(len(v.seen))
	if number >= pages {
		return nil, errors.New("it lies beyond the file")
	}
	v.visited++
	if v.visited%256 == 0 { // see releaseTreePages
		posix.ReleasePages(uintptr(unsafe.Pointer(&v.data[0])), uintptr(len(v.data)))
		v.report(v.visited)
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

// bucket checks a bucket's subtree or inline leaf.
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
