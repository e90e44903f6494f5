package local

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"unsafe"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/internal/base/posix"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/store"
)

const (
	// unknownHeight is that of a page until a leaf of its bucket has been reached.
	unknownHeight = -1
	// maxDeferredLeaves bounds the memory of the check. They are 4 GiB of the file.
	maxDeferredLeaves = 1 << 20
)

// verifyPages checks every page in use and the free list before bbolt reads any. bbolt trusts its pages:
// a damaged length makes it read outside the file. Its own check, when it rebuilds the free list, runs in a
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
	v := pageVerifier{data: data, pageBytes: uint64(pageBytes), seen: make([]bool, len(data)/pageBytes)}
	v.report = func(pages int) {
		store.ReportProgress(ctx, fmt.Sprintf("%d of at most %d MiB checked", pages*pageBytes>>20, len(data)>>20))
	}
	if err := v.file(tx); err != nil {
		return fmt.Errorf("%w: damaged queue.db: %w", queue.ErrConflict, err)
	}
	return nil
}

// pageVerifier walks the pages of a file. It follows the branches first, and then checks their leaves
// in the order of the file. In the order of their keys, read-ahead would read the file several times.
type pageVerifier struct {
	data      []byte
	pageBytes uint64
	seen      []bool // by page number; detects shared pages and cycles
	deferred  []subtree
	visited   int
	report    func(visited int)
}

// subtree is a page with the keys that its parent expects. An empty key expects nothing.
type subtree struct {
	number uint64
	first  string
	limit  string // above all its keys
}

func (v *pageVerifier) address() uintptr { return uintptr(unsafe.Pointer(&v.data[0])) }

func (v *pageVerifier) file(tx *bolt.Tx) error {
	posix.DisableReadAhead(v.address(), uintptr(len(v.data))) // branches are far apart
	if _, err := v.tree(subtree{number: uint64(tx.Cursor().Bucket().Root())}, unknownHeight); err != nil {
		return err
	}
	for len(v.deferred) > 0 {
		if err := v.deferredLeaves(); err != nil {
			return err
		}
	}
	return v.freeList(tx.ID())
}

// tree checks a subtree, or defers it if it is expected to be a leaf. It returns its height.
func (v *pageVerifier) tree(s subtree, height int) (int, error) {
	if height == 0 {
		v.deferred = append(v.deferred, s)
		if len(v.deferred) < maxDeferredLeaves {
			return 0, nil
		}
		return 0, v.deferredLeaves()
	}
	p, err := v.visit(s.number)
	if err == nil {
		err = checkKeys(p, s)
	}
	if err != nil {
		return 0, fmt.Errorf("page %d: %w", s.number, err)
	}
	if p.kind() == leafPage {
		return 0, v.buckets(p)
	}
	return v.children(p, s.limit, height)
}

// children checks the subtrees of a branch, and returns its height.
func (v *pageVerifier) children(p page, limit string, height int) (_ int, err error) {
	below := max(height-1, unknownHeight)
	child := subtree{first: string(p.key(p.element(0)))}
	for i := range p.count() {
		child.number = p.element(i).child
		child.limit = limit
		if i+1 < p.count() {
			child.limit = string(p.key(p.element(i + 1)))
		}
		if i == 1 && below > 0 {
			v.prefetchChildren(p)
		}
		if below, err = v.tree(child, below); err != nil {
			return 0, err
		}
		child.first = child.limit
	}
	return below + 1, nil
}

// prefetchChildren lets the disk read a branch's children at once, instead of one after another.
func (v *pageVerifier) prefetchChildren(p page) {
	for i := range p.count() {
		if child := p.element(i).child; child < uint64(len(v.seen)) {
			posix.PrefetchPages(v.address()+uintptr(child*v.pageBytes), uintptr(v.pageBytes))
		}
	}
}

func (v *pageVerifier) deferredLeaves() error {
	leaves := v.deferred
	v.deferred = nil
	slices.SortFunc(leaves, func(a, b subtree) int { return cmp.Compare(a.number, b.number) })
	posix.EnableReadAhead(v.address(), uintptr(len(v.data)))
	defer posix.DisableReadAhead(v.address(), uintptr(len(v.data)))
	for _, leaf := range leaves {
		if _, err := v.tree(leaf, unknownHeight); err != nil {
			return err
		}
	}
	return nil
}

// visit returns a leaf or a branch if it is well-formed and was not visited before.
func (v *pageVerifier) visit(number uint64) (page, error) {
	p, err := v.claim(number)
	if err == nil {
		_, err = p.check()
	}
	return p, err
}

// claim returns a page with its overflow pages, and marks them as seen.
func (v *pageVerifier) claim(number uint64) (page, error) {
	pages := uint64(len(v.seen))
	if number >= pages {
		return nil, errors.New("it lies beyond the file")
	}
	v.visited++
	if v.visited%256 == 0 { // see releaseTreePages
		posix.ReleasePages(v.address(), uintptr(len(v.data)))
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
	return p[:p.extent()*v.pageBytes], nil
}

// checkKeys checks that the keys of a page rise, and lie where its parent expects them.
func checkKeys(p page, s subtree) error {
	if s.first != "" && (p.count() == 0 || s.first != string(p.key(p.element(0)))) {
		return errors.New("it does not begin with the key that leads to it")
	}
	var last []byte
	for i := range p.count() {
		key := p.key(p.element(i))
		if bytes.Compare(last, key) >= 0 {
			return fmt.Errorf("element %d is out of order", i)
		}
		last = key
	}
	if s.limit != "" && string(last) >= s.limit {
		return errors.New("its last key belongs to a later page")
	}
	return nil
}

// buckets checks the buckets among the values of a leaf.
func (v *pageVerifier) buckets(p page) error {
	for i := range p.count() {
		if e := p.element(i); e.bucket {
			if err := v.bucket(p.value(e)); err != nil {
				return fmt.Errorf("bucket %q: %w", p.key(e), err)
			}
		}
	}
	return nil
}

// bucket checks a bucket's subtree or inline leaf.
func (v *pageVerifier) bucket(value []byte) error {
	if len(value) < bucketHeadBytes {
		return errors.New("it is cut off")
	}
	root, leaf := binary.NativeEndian.Uint64(value), page(value[bucketHeadBytes:])
	if len(leaf) == 0 {
		_, err := v.tree(subtree{number: root}, unknownHeight)
		return err
	}
	if used, err := leaf.check(); err != nil || root != 0 || leaf.kind() != leafPage || used != uint64(len(leaf)) {
		return errors.New("it does not hold exactly one leaf")
	}
	if err := checkKeys(leaf, subtree{}); err != nil {
		return err
	}
	return v.buckets(leaf)
}

// freeList checks that a commit's free list, if it has one, names exactly the pages that were not
// seen. The list has no checksum, and bbolt would overwrite any page in it.
func (v *pageVerifier) freeList(commit int) error {
	number := freeListOf(v.data, v.pageBytes, commit)
	if number == noFreeList {
		return nil
	}
	p, err := v.claim(number)
	var listed []byte
	if err == nil {
		listed, err = p.freePages()
	}
	if err != nil {
		return fmt.Errorf("the free list in page %d: %w", number, err)
	}
	for n := uint64(metaPages); n < uint64(len(v.seen)); n++ {
		if v.seen[n] {
			continue
		}
		if len(listed) == 0 || binary.NativeEndian.Uint64(listed) != n {
			return fmt.Errorf("the free list in page %d does not match the tree at page %d", number, n)
		}
		listed = listed[pageNumberBytes:]
	}
	if len(listed) > 0 {
		return fmt.Errorf("the free list in page %d names page %d, which is not free", number, binary.NativeEndian.Uint64(listed))
	}
	return nil
}
