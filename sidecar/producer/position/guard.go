// Package position remembers how far a flow's queue has come, so that a producer refuses a queue
// that lost writes, and records the loss when a person accepts it.
//
// A position belongs to the spec.recoverNonce under which the queue last had it. A queue that is
// behind is refused under that nonce, and accepted under any other.
package position

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	saveInterval = time.Second
	// noNonce differs from every spec.recoverNonce.
	noNonce = -1
)

// Record is what is known of one queue.
type Record struct {
	Queue        string         `json:"queue"`
	RecoverNonce int64          `json:"recoverNonce"`
	Position     queue.Position `json:"position"`
	// Used says that the queue has stored jobs, even if Position does not say how many.
	Used     bool `json:"used,omitempty"`
	LastLoss Loss `json:"lastLoss,omitzero"`
	// LostJobs is the sum over all accepted losses.
	LostJobs int64 `json:"lostJobs,omitempty"`
}

// Loss is what was missing when a regression was accepted.
type Loss struct {
	RecoverNonce int64  `json:"recoverNonce"`
	Jobs         int64  `json:"jobs"`
	Message      string `json:"message"`
}

// Guard implements queue.PositionGuard. The zero value knows nothing and has no file.
type Guard struct {
	log logr.Logger

	mu     sync.Mutex
	nonce  int64 // the flow's current one
	record Record

	saving     sync.Mutex // taken before mu, and held during I/O
	files      files
	saved      Record
	saveFailed bool
}

// Open reads the record of the named queue from a file. Call it before any other method. If watched,
// the directory may be part of a project whose tools watch it, and the file is seldom written.
func (g *Guard) Open(log logr.Logger, path, name string, watched bool) {
	g.log = log
	g.files = files{path: path, watched: watched}
	record, err := g.files.read()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Error(err, "Cannot read the queue's last position; this start may miss lost writes", "file", path)
	}
	if err != nil || record.Queue != name {
		record = Record{Queue: name}
	}
	g.record = record
	g.saved = record
}

// Configure sets the flow's nonce, and adds what the operator knows of the queue, if anything.
func (g *Guard) Configure(nonce int64, known *runtimeconfig.QueuePosition) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.nonce = nonce
	if known != nil {
		g.merge(*known)
	}
}

// Expect adds what another source knows of the queue.
func (g *Guard) Expect(known runtimeconfig.QueuePosition) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.merge(known)
}

func (g *Guard) merge(known runtimeconfig.QueuePosition) {
	r := &g.record
	blank := !r.Used && r.Position == queue.Position{}
	// If the queue was loaded under the current nonce, another producer has accepted any loss.
	if known.RecoverNonce != r.RecoverNonce && (blank || known.RecoverNonce == g.nonce) {
		r.RecoverNonce, r.Position, r.Used = known.RecoverNonce, queue.Position{}, false
	}
	if known.RecoverNonce == r.RecoverNonce {
		r.Position.Cursor = max(r.Position.Cursor, known.LastSequence)
		r.Used = r.Used || known.Used || known.LastSequence > 0
	}
}

// Observe implements queue.PositionGuard.
func (g *Guard) Observe(p queue.Position) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p.Behind(g.record.Position) == nil {
		g.moveTo(p)
	}
}

func (g *Guard) moveTo(p queue.Position) {
	g.record.RecoverNonce, g.record.Position, g.record.Used = g.nonce, p, p.Cursor > 0
}

// Admit implements queue.PositionGuard. It saves a loss before new jobs can hide it. A higher
// position is left to Observe, because it may not be replicated until the load has committed.
func (g *Guard) Admit(p queue.Position) error {
	lost, accepted := g.compare(p)
	switch {
	case lost == nil:
		return nil
	case !accepted:
		return lost
	}
	g.log.Error(errors.New(lost.Missing()), "The flow resumes with a queue that has lost writes")
	g.save()
	return nil
}

// compare returns what a queue at p has lost, and records that if the nonce accepts it.
func (g *Guard) compare(p queue.Position) (lost *queue.RegressedError, accepted bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	lost = p.Behind(g.record.Position)
	if lost == nil || g.record.RecoverNonce == g.nonce {
		return lost, false
	}
	g.record.LastLoss = Loss{RecoverNonce: g.nonce, Jobs: lost.Lost(), Message: lost.Missing()}
	g.record.LostJobs += lost.Lost()
	g.moveTo(p)
	return lost, true
}

// AdmitAbsent returns a *queue.RegressedError if a queue that does not exist must not be created.
// That includes one that was seen without jobs: its new tables would spoil the restore of other flows.
func (g *Guard) AdmitAbsent() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	existed := g.record.Used || g.record.Position != queue.Position{}
	if existed && g.record.RecoverNonce == g.nonce {
		return &queue.RegressedError{SeenCursor: g.record.Position.Cursor, Absent: true}
	}
	return nil
}

// Record returns what is known now.
func (g *Guard) Record() Record {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.record
}

// KeepSaved saves the record regularly, and once more when stop is called.
func (g *Guard) KeepSaved() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	g.save()
	var running sync.WaitGroup
	running.Go(func() {
		for backoff.Sleep(ctx, saveInterval) {
			g.save()
		}
	})
	return func() {
		cancel()
		running.Wait()
		g.save()
	}
}

// save only logs a failure, because the jobs that would make room on a full disk have to run.
func (g *Guard) save() {
	g.saving.Lock()
	defer g.saving.Unlock()
	record := g.Record()
	if g.files.path == "" || record == g.saved {
		return
	}
	err := g.files.write(record)
	if err == nil {
		g.saved = record
	} else if !g.saveFailed {
		g.log.Info("Cannot save the queue's position; a restart will use an older one", "cause", err.Error())
	}
	g.saveFailed = err != nil
}
