package local

import (
	"context"
	"math/bits"
	"sync"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/internal/base/posix"
)

// mappedBytes is the address space that a tree gets at once, or 0 where that is scarce. bbolt
// cannot enlarge its mapping while a snapshot is open.
var mappedBytes = sync.OnceValue(func() int64 {
	if bits.UintSize < 64 || !posix.UnlimitedAddressSpace() {
		return 0
	}
	return 64 << 30
})

// openTree opens the tree that a Queue works on.
func openTree(ctx context.Context, path string) (*bolt.DB, error) {
	db, err := openWithReadAhead(ctx, path, bolt.Options{InitialMmapSize: int(mappedBytes())})
	if err == nil {
		db.AllocSize = 0 // space takes blocks ahead; with a large mapping bbolt would add a hole
	}
	return db, err
}

// releaseTreePages takes the pages of the tree out of the process's resident memory, which would
// otherwise grow to the size of the file during a scan. They stay in the page cache.
func releaseTreePages(tx *bolt.Tx) {
	posix.ReleasePages(tx.DB().Info().Data, uintptr(tx.Size()))
}

// pageBudget counts the bytes that a scan has read since it last released its pages.
type pageBudget int

func (b *pageBudget) spend(tx *bolt.Tx, bytes int) {
	const recordBytes, limit = 512, 256 << 10 // low, because the kernel maps far more than is read
	*b += pageBudget(recordBytes + bytes)
	if *b >= limit {
		*b = 0
		releaseTreePages(tx)
	}
}
