package delivery

import (
	"github.com/workpulling/workpulling/runtime/delivery/internal/container"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// endpoint is one producer stream. Its tokens belong to one session: a reload starts them again.
type endpoint struct {
	conn       ConnID
	maxCredits int
	notify     bool
	attached   bool
	endpointCredit

	completed uint64 // tokens whose handshake is over
	// tokens has a slot for each token from the lowest that is not completed: nil while the token is
	// unused, then its handshake, then completedMark.
	tokens   container.Deque[*handshake]
	order    container.Deque[*handshake] // stored, oldest first; acknowledged ones leave at the front
	recent   []completion                // ring of the last completed tokens
	recentAt int

	storedTimer *timer
}

// room returns how many more tokens the endpoint may hold. Its open handshakes count, and it may
// run at most tokenSpan ahead of a token that it never uses.
func (e *endpoint) room() int {
	credits := e.maxCredits - int(e.upTo-e.completed)
	span := int(e.low() + uint64(e.maxCredits) + tokenSpan - e.upTo)
	return min(credits, span)
}

// resetTokens forgets all handshakes.
func (e *endpoint) resetTokens() {
	e.completed = 0
	e.tokens.Reset(1)
	e.order.Reset(0)
	e.recent, e.recentAt = nil, 0
}

// handshake is one answered token on its way from Produced to StoredAck.
type handshake struct {
	endpoint *endpoint
	session  string
	token    uint64
	job      protocol.Job // empty once stored
	id       string
	digest   queue.Digest
	stored   bool
	seq      int64
	verdict  protocol.StoreVerdict
	acked    bool
	since    Now // of its Produced
	toldAt   Now

	schedule     *protocol.Schedule
	submitter    string
	replacement  *replacement     // nil for most
	limitedKey   protocol.KeyHash // see intake.storingByKey
	occupiedName protocol.KeyHash // of a failure job, until it is stored
}

// completedMark stands for every completed token above one that is not.
var completedMark = &handshake{}

// completion remembers a finished handshake, to tell a late repeat from a misuse (G-039, G-040).
type completion struct {
	token  uint64
	id     string
	digest queue.Digest
}

const (
	// tokenSpan bounds how far an endpoint may run ahead of a token that it never uses.
	tokenSpan = 1024
	// recentCompletions is how many finished handshakes an endpoint remembers at least.
	recentCompletions = 16
	maxCredits        = 10_000
)

func (e *endpoint) complete(done completion) {
	e.completed++
	e.set(done.token, completedMark)
	for e.tokens.Len() > 0 && e.tokens.Front() == completedMark {
		e.tokens.Pop()
	}
	if size := max(recentCompletions, 2*e.maxCredits); len(e.recent) < size {
		e.recent = append(e.recent, done)
		return
	}
	e.recent[e.recentAt] = done
	e.recentAt = (e.recentAt + 1) % len(e.recent)
}

// low returns the highest token up to which all are completed.
func (e *endpoint) low() uint64 { return uint64(e.tokens.First() - 1) }

// at returns the slot of a token in tokens, or nil if it has none.
func (e *endpoint) at(token uint64) *handshake {
	if token > e.upTo || !e.tokens.Has(int64(token)) {
		return nil
	}
	return e.tokens.At(int64(token))
}

// openAt is the handshake of a token that is answered and not completed, or nil.
func (e *endpoint) openAt(token uint64) *handshake {
	if h := e.at(token); h != completedMark {
		return h
	}
	return nil
}

// set fills the slot of a granted token above low.
func (e *endpoint) set(token uint64, h *handshake) {
	for e.tokens.End() <= int64(token) {
		e.tokens.Push(nil)
	}
	e.tokens.Set(int64(token), h)
}

func (e *endpoint) isCompleted(token uint64) bool {
	return token != 0 && token <= e.low() || e.at(token) == completedMark
}

// completedOther reports whether a completed token is known to have carried another job.
func (e *endpoint) completedOther(m protocol.Produced, digest queue.Digest) bool {
	for _, r := range e.recent {
		if r.token == m.Token {
			return r.id != m.Job.MessageID || r.digest != digest
		}
	}
	return false
}
