package changes

import (
	"context"
	"time"

	"k8s.io/utils/clock"
)

const (
	pollEvery = 200 * time.Millisecond
	// maxBusyPolls keeps a file that changes all the time from hiding other changes.
	maxBusyPolls = 10
)

// Watcher reports changes to a set of files and directories.
type Watcher struct {
	roots          []string
	exclude        string
	reported, last snapshot
	busyPolls      int
}

// NewWatcher records the present state of roots. It does not enter the directory exclude.
func NewWatcher(roots []string, exclude string) *Watcher {
	s := scan(roots, exclude, nil)
	return &Watcher{roots: roots, exclude: exclude, reported: s, last: s}
}

// Run calls changed with the paths of each change until ctx ends.
func (w *Watcher) Run(ctx context.Context, c clock.Clock, changed func(paths []string)) {
	var previous time.Duration
	for pause := pollEvery; ; {
		select {
		case <-ctx.Done():
			return
		case <-c.After(pause):
		}
		began := c.Now()
		paths := w.poll()
		// A large tree takes a tenth of a core at most. One slow scan, as of a rebuilt program, delays nothing.
		took := c.Since(began)
		pause = max(pollEvery, 10*min(took, previous))
		previous = took
		if len(paths) > 0 {
			changed(paths)
		}
	}
}

// poll returns what has changed, once two scans agree.
func (w *Watcher) poll() []string {
	before := w.last
	w.last = scan(w.roots, w.exclude, before)
	if len(w.last.differences(before)) > 0 && w.busyPolls < maxBusyPolls {
		w.busyPolls++
		return nil
	}
	paths := w.last.differences(w.reported)
	w.reported, w.busyPolls = w.last, 0
	return paths
}
