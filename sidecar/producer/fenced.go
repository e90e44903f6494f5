package producer

import (
	"slices"
	"sync"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// maxFenced bounds the fenced terms in a report. The operator records each within seconds.
const maxFenced = 8

// fencedTerms lists the leader terms that another member ended, oldest first. Each load has its own
// epoch, so the epoch identifies a term even across restarts.
type fencedTerms struct {
	mu    sync.Mutex
	terms []*protocolv1.FencedIncarnation
}

// add records a fenced term, unless it never loaded the queue. failure is the refused write, or nil
// if the member noticed the takeover by polling.
func (f *fencedTerms) add(epoch uint64, failure *delivery.Failed, cause string) {
	if epoch == 0 {
		return
	}
	term := &protocolv1.FencedIncarnation{Epoch: epoch, Reason: cause}
	if failure != nil {
		term.Stage, term.Reason = string(failure.Stage), protocol.ClipReason(failure.Cause.Error())
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.terms = append(f.terms, term)
	f.terms = f.terms[max(0, len(f.terms)-maxFenced):]
}

// list returns a copy of the terms for a report.
func (f *fencedTerms) list() []*protocolv1.FencedIncarnation {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.terms)
}
