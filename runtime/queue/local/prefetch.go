package local

import (
	"os"
	"unsafe"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/internal/base/posix"
)

const (
	// A prefetcher stays ahead by prefetchFactor times the pages that its run has used so far, which
	// bounds what it reads in vain, and by at most maxPrefetchBytes.
	prefetchFactor   = 8
	maxPrefetchBytes = 512 << 10
	// prefetchStep is the default of read_ahead_kb. Linux can cut a larger request off.
	prefetchStep = 128 << 10
	// maxGapPages is how far a run may skip beyond what was prefetched.
	maxGapPages = 4
)

// prefetcher reads ahead of a reader whose records lie in ascending pages, as those of one commit
// do. bbolt turns the kernel's read-ahead off, which suits look-ups by id, but would cost a large job
// one read request for each page.
type prefetcher struct {
	start, end uintptr // of the mapped tree
	page       uintptr // of the last record
	fetched    uintptr // the end of what the run has asked for
	used       uintptr // bytes of the run's pages
}

func newPrefetcher(tx *bolt.Tx) prefetcher {
	start := tx.DB().Info().Data
	return prefetcher{start: start, end: start + uintptr(tx.Size())}
}

// follow notes that the reader has come to a key that bbolt returned.
func (p *prefetcher) follow(key []byte) {
	pageBytes := uintptr(os.Getpagesize())
	page := uintptr(unsafe.Pointer(unsafe.SliceData(key))) &^ (pageBytes - 1)
	if page == p.page || page < p.start || page >= p.end { // an uncommitted key is on the heap
		return
	}
	continues := page > p.page && page <= p.fetched+maxGapPages*pageBytes
	p.page = page
	if !continues {
		p.fetched, p.used = page+pageBytes, 0
		return
	}
	p.used += pageBytes
	p.fetched = max(p.fetched, page+pageBytes)
	ahead := min(prefetchFactor*p.used, maxPrefetchBytes)
	for p.fetched < min(page+ahead, p.end) {
		bytes := min(ahead, prefetchStep, p.end-p.fetched)
		posix.PrefetchPages(p.fetched, bytes)
		p.fetched += bytes
	}
}

// bucketReader looks up the keys of one bucket.
type bucketReader struct {
	cursor *bolt.Cursor
	ahead  prefetcher
}
