package proctree

import (
	"slices"
	"sync"
	"sync/atomic"
)

var listings struct {
	sync.Mutex
	begun atomic.Uint64
	table []process
	err   error
}

// sharedList returns a listing that began after the call. Concurrent callers share one, because a
// listing reads every process, and many jobs can be cancelled at once.
func sharedList() ([]process, error) {
	before := listings.begun.Load()
	listings.Lock()
	defer listings.Unlock()
	if listings.begun.CompareAndSwap(before, before+1) {
		listings.table, listings.err = list()
	}
	return slices.Clone(listings.table), listings.err
}
