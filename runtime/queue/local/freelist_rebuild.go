package local

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/internal/base/posix"
	"github.com/workpulling/workpulling/runtime/store"
)

// adviceInterval is how long bbolt may read single pages while it opens a file.
const adviceInterval = 5 * time.Millisecond

// openWithReadAhead is openBolt with the kernel's read-ahead on while bbolt rebuilds a free list that
// the last commit omitted, for which it walks all pages three times. bolt.Open maps the file, turns
// read-ahead off and walks without a hook in between, so another goroutine has to find the mapping.
// Without /proc it finds none, and opening is only slower.
func openWithReadAhead(ctx context.Context, path string, options bolt.Options) (*bolt.DB, error) {
	var address, bytes uintptr
	var advising sync.WaitGroup
	opened := make(chan struct{})
	advising.Go(func() {
		ticker := time.NewTicker(adviceInterval)
		defer ticker.Stop()
		began := time.Now() //nolint:forbidigo // only shown
		for {
			select {
			case <-opened:
				return
			case now := <-ticker.C:
				if bytes == 0 {
					address, bytes = findMapping(path)
				}
				posix.EnableReadAhead(address, bytes) // repeated, because bbolt's own advice can come later
				store.ReportProgress(ctx, fmt.Sprintf("file checked, listing its free pages for %s", now.Sub(began).Round(time.Second)))
			}
		}
	})
	db, err := openBolt(path, options)
	close(opened)
	advising.Wait()
	if err == nil {
		posix.DisableReadAhead(address, bytes)
	}
	return db, err
}

// findMapping returns where this process has mapped a file, or zeros.
func findMapping(path string) (address, bytes uintptr) {
	maps, err := os.ReadFile("/proc/self/maps")
	if err == nil {
		path, err = filepath.Abs(path)
	}
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return 0, 0
	}
	for line := range strings.Lines(string(maps)) {
		if !strings.HasSuffix(line, " "+path+"\n") {
			continue
		}
		var end uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &address, &end); err == nil {
			return address, end - address
		}
	}
	return 0, 0
}
