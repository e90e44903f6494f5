package source

import (
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// window is the producer endpoint of one Reader. It does no I/O.
type window struct {
	strict  bool
	entries []*entry // in the order of receipt

	session    string
	used, upTo uint64
	free       []uint64 // granted tokens whose job was refused
	byToken    map[uint64]*entry
	// paused stops the submissions after a refusal that will pass.
	paused bool
	// receiving is true while a Receive is under way.
	receiving bool
	// calling counts the calls that are under way.
	calling int
	// conflicts are the acknowledgements of submissions whose id another job has.
	conflicts []protocol.FromProducer
	// busyIDs belongs to send, and is kept only to spare it the allocations.
	busyIDs map[string]bool
}

// restart begins a session, or ends one if session is empty. Stored jobs are submitted again too,
// because a StoredAck needs a token of the current session.
func (w *window) restart(session string) {
	w.session, w.used, w.upTo, w.free, w.conflicts = session, 0, 0, nil, nil
	w.byToken = map[uint64]*entry{}
	for _, e := range w.entries {
		e.resubmitted = e.resubmitted || e.token != 0
		e.token, e.answered, e.needsCheck = 0, false, false
	}
}

// receive takes one message of the producer.
func (w *window) receive(message protocol.ToProducer) {
	switch m := message.(type) {
	case protocol.RequestNext:
		if m.Session != w.session {
			w.restart(m.Session)
		}
		w.upTo = max(w.upTo, m.UpTo)
	case protocol.Stored:
		e := w.byToken[m.Token]
		switch {
		case e == nil || m.Session != w.session:
		case m.Verdict == protocol.BodyMismatch:
			w.conflicts = append(w.conflicts, w.storedAck(e))
			w.withdraw(e)
			e.avoidConflict()
		case m.Verdict == protocol.AlreadyDeadLettered && e.message.AppKey != "" && !e.stored:
			w.abandon(e)
		case m.Verdict == protocol.AlreadyStored && e.message.AppKey != "" && !e.stored:
			e.answered, e.needsCheck = true, true
		default:
			if !e.stored {
				e.repeat = m.Verdict != protocol.StoredNew && e.message.FirstDelivery && !e.resubmitted
			}
			e.answered, e.stored = true, true
		}
	case protocol.Refused:
		if e := w.byToken[m.Token]; e != nil && m.Session == w.session {
			w.refused(e, m)
		}
	}
}

// abandon has a row set aside whose job will not run. It may be a new call or a repeat after a crash,
// so neither deleting nor running it is safe.
func (w *window) abandon(e *entry) {
	w.conflicts = append(w.conflicts, w.storedAck(e))
	w.withdraw(e)
	e.answered = false
	e.keepForAPerson(fmt.Sprintf("the job %.200q was cancelled or has failed; %s", e.message.AppKey, replaceRemedy))
}

func (w *window) refused(e *entry, m protocol.Refused) {
	switch m.Code {
	case protocol.RefusedUndecided, protocol.RefusedStaleSession:
		return // the next session submits the job again
	case protocol.RefusedInvalid, protocol.RefusedUnsupported:
		e.invalid, w.free = m.Reason, append(w.free, e.token)
	case protocol.RefusedQueueFull, protocol.RefusedTokenReused:
		w.paused = true
	default:
		w.paused, w.free = true, append(w.free, e.token)
	}
	w.withdraw(e)
}

func (w *window) withdraw(e *entry) {
	delete(w.byToken, e.token)
	e.token = 0
}

func (w *window) storedAck(e *entry) protocol.FromProducer {
	return protocol.StoredAck{Session: w.session, Token: e.token, MessageID: e.job.MessageID}
}

// send returns the messages for the producer and the calls to make, and forgets the entries
// that are finished.
func (w *window) send() (out []protocol.FromProducer, calls []*entry) {
	out = w.conflicts
	w.conflicts = nil
	w.entries = slices.DeleteFunc(w.entries, func(e *entry) bool {
		if e.settled && e.answered {
			out = append(out, w.storedAck(e))
			w.withdraw(e)
			return true
		}
		expectsNoAnswer := e.invalid != "" || e.needsCall()
		return e.settled && expectsNoAnswer
	})
	// The producer may refuse one job and store the next, so a strict key has one job under way. An id or a
	// unique name is busy until the broker has forgotten its entry, which a crash would repeat after the next.
	busyKeys, busyNames := map[string]bool{}, map[protocol.KeyHash]bool{}
	if w.busyIDs == nil {
		w.busyIDs = map[string]bool{}
	}
	clear(w.busyIDs)
	for _, e := range w.entries {
		waits := w.paused || busyKeys[e.key] || busyNames[e.unique] || w.busyIDs[e.job.MessageID]
		ready := e.needsSubmission() && !waits
		checkDue := e.needsCheck && !e.calling && !w.paused
		callDue := ready || checkDue
		switch {
		case ready && !e.needsCall():
			if e.token = w.takeToken(); e.token == 0 {
				return out, calls
			}
			w.byToken[e.token] = e
			out = append(out, protocol.Produced{Session: w.session, Token: e.token, Job: e.job})
		case callDue && w.session != "" && w.calling < maxCalls:
			e.calling = true
			w.calling++
			calls = append(calls, e)
		}
		if w.strict && e.key != "" && !e.stored {
			busyKeys[e.key] = true
		}
		if e.unique != 0 {
			busyNames[e.unique] = true
		}
		if e.message.AppKey != "" {
			w.busyIDs[e.job.MessageID] = true
		}
	}
	return out, calls
}

// awaitsResumption reports whether a refusal that will pass holds up an entry.
func (w *window) awaitsResumption() bool {
	return w.paused || slices.ContainsFunc(w.entries, func(e *entry) bool { return e.postponed })
}

// resume lets the entries be tried again after such a refusal.
func (w *window) resume() {
	w.paused = false
	for _, e := range w.entries {
		e.postponed = false
	}
}

// spareTokens returns how many more messages could be submitted at once.
func (w *window) spareTokens() int {
	spare := int(w.upTo-w.used) + len(w.free)
	for _, e := range w.entries {
		if e.needsSubmission() {
			spare--
		}
	}
	return spare
}

// takeToken returns an unused token, or 0.
func (w *window) takeToken() uint64 {
	if n := len(w.free); n > 0 {
		token := w.free[n-1]
		w.free = w.free[:n-1]
		return token
	}
	if w.used >= w.upTo {
		return 0
	}
	w.used++
	return w.used
}

// decided yields the entries that are stored or can be set aside. In a strict key, an entry is set
// aside only after the ones before it are stored.
func (w *window) decided(yield func(*entry) bool) {
	busy := map[string]bool{}
	for _, e := range w.entries {
		if (e.stored || e.invalid != "" && !busy[e.key]) && !yield(e) {
			return
		}
		if w.strict && e.key != "" && !e.stored {
			busy[e.key] = true
		}
	}
}

// takeDecided returns the entries that the broker must now acknowledge or set aside, and forgets
// those that the broker will withhold behind the latter.
func (w *window) takeDecided() (decided []settlement) {
	withheld := map[string]bool{}
	for e := range w.decided {
		if e.settling || e.holdsKey() && w.receiving {
			continue
		}
		e.settling = true
		decided = append(decided, settlement{entry: e, aside: !e.stored, reason: e.invalid})
		if e.holdsKey() {
			withheld[e.key] = true
		}
	}
	w.entries = slices.DeleteFunc(w.entries, func(e *entry) bool { return withheld[e.key] && !e.settling })
	return decided
}

// mayReceive reports whether a Receive may start. One that overlapped the setting aside of a message
// could return later messages of its key, which would then overtake it.
func (w *window) mayReceive() bool {
	for e := range w.decided {
		if e.holdsKey() {
			return false
		}
	}
	return !w.receiving
}

// settlement is an entry on its way to the broker. Of the entry, only the message may be read.
type settlement struct {
	entry  *entry
	aside  bool
	reason string
}

// held returns the messages that the broker's side has not been given yet.
func (w *window) held() (messages []Message) {
	for _, e := range w.entries {
		if !e.settling {
			messages = append(messages, e.message)
		}
	}
	return messages
}

// load is what a window holds.
type load struct{ messages, bytes, unstored int }

func (w *window) load() (l load) {
	for _, e := range w.entries {
		l.messages++
		l.bytes += e.bytes
		if !e.stored && e.invalid == "" {
			l.unstored++
		}
	}
	return l
}
