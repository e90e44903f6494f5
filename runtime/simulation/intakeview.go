package simulation

import (
	"cmp"
	"maps"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// intakeView is the part of a controllerView that checks the credit and answers that submitters get.
type intakeView struct {
	*controllerView

	endpoints map[delivery.ConnID]*endpointView
	accepted  map[queue.JobRef]bool // acknowledged by the producer, and heard in time
	closed    bool
}

func (v *intakeView) startSession() {
	for _, ep := range v.endpoints {
		ep.session = ""
		clear(ep.offers)
	}
}

type endpointView struct {
	credits  int
	session  string
	upTo     uint64
	idle     int                       // open grants when the last one had to be repeated
	answered map[uint64]queue.JobRef   // tokens that carried a job into the queue
	digests  map[uint64][]queue.Digest // all bodies that came with a token: misuse brings several
	offers   map[uint64]offer          // tokens whose job was taken and is not acknowledged yet
}

// offer is the job that a token carried first.
type offer struct {
	id     string
	digest queue.Digest
	stored bool
}

// storing counts the submissions that were taken and have no answer yet.
func (ep *endpointView) storing() (n int) {
	for _, o := range ep.offers {
		if !o.stored {
			n++
		}
	}
	return n
}

// acknowledged notes what the controller must write down as accepted.
func (v *intakeView) acknowledged(conn delivery.ConnID, m protocol.StoredAck) {
	ep := v.endpoints[conn]
	if ep == nil || v.loading || m.Session != v.session || m.Session != ep.session {
		return
	}
	if ref := ep.answered[m.Token]; ref.StoreSeq != 0 && ref.MessageID == m.MessageID {
		v.accepted[ref] = true
	}
	if o := ep.offers[m.Token]; o.stored && o.id == m.MessageID {
		delete(ep.offers, m.Token)
		if ref := ep.answered[m.Token]; ref.StoreSeq != 0 {
			v.writes.expectAccept(ref)
		}
	}
}

func (v *intakeView) toProducer(a delivery.ToProducer) {
	ep := v.endpoints[a.Conn]
	if ep == nil {
		return // it has just left
	}
	switch m := a.Message.(type) {
	case protocol.RequestNext:
		v.granted(ep, m)
	case protocol.Stored:
		v.stored(ep, m)
	case protocol.DeliveryConfirmed:
		f := v.w.ledger.bySeq[m.StoreSeq]
		if v.newest() && (f == nil || f.ref.MessageID != m.MessageID || f.confirms == 0) {
			v.w.violate("I-8", "%s says that %s is confirmed, which is not durable", v.p.name, m.MessageID)
		}
	}
}

// offered is G-032 and G-034: the first job of a token stands until it is acknowledged, and any other one is refused.
func (v *intakeView) offered(e delivery.ProducerMessage, actions []delivery.Action) {
	m, ok := e.Message.(protocol.Produced)
	ep := v.endpoints[e.Conn]
	if !ok || ep == nil || v.loading || m.Session != v.session || m.Session != ep.session {
		return
	}
	refused := slices.ContainsFunc(actions, func(a delivery.Action) bool {
		to, ok := a.(delivery.ToProducer)
		r, isRefusal := to.Message.(protocol.Refused)
		return ok && isRefusal && to.Conn == e.Conn && r.Token == m.Token && r.MessageID == m.Job.MessageID
	})
	first, known := ep.offers[m.Token]
	_, acknowledged := ep.answered[m.Token]
	switch {
	case known && (first.id != m.Job.MessageID || first.digest != e.Digest) != refused:
		v.w.violate("handshake", "%s was offered %s by token %d, which carried %s, and refused it: %v", v.p.name, m.Job.MessageID, m.Token, first.id, refused)
	case !known && !acknowledged && !refused:
		ep.offers[m.Token] = offer{id: m.Job.MessageID, digest: e.Digest}
	}
}

// granted checks the credit rule when it gives more (G-050).
func (v *intakeView) granted(ep *endpointView, m protocol.RequestNext) {
	if m.Session != v.session {
		v.w.violate("credit", "%s grants in session %q, it is in %q", v.p.name, m.Session, v.session)
	}
	if ep.session != m.Session {
		ep.session, ep.upTo, ep.idle = m.Session, 0, 0
		clear(ep.answered)
		clear(ep.digests)
		clear(ep.offers)
	}
	if m.UpTo <= ep.upTo {
		ep.idle = int(ep.upTo) - len(ep.answered)
		return
	}
	ep.upTo, ep.idle = m.UpTo, 0
	if open := int(ep.upTo) - len(ep.answered); open > ep.credits {
		v.w.violate("credit", "%s has %d open grants at an endpoint that wants %d", v.p.name, open, ep.credits)
	}
	s, c := v.stats(), v.p.config
	ahead := s.BacklogJobs + s.DelayedJobs
	for _, other := range v.endpoints {
		ahead += other.storing()
	}
	allowed := s.FreeDemand - ahead
	if v.w.features != nil { // FreeDemand leaves out what the workers may not prefetch
		allowed = -ahead
		for _, b := range s.Bindings {
			allowed += int(v.workers.bindings[b.BindingID].demand - v.workers.bindings[b.BindingID].sent)
		}
	}
	workerPaused := slices.ContainsFunc(s.Bindings, func(b delivery.BindingStats) bool { return b.PauseReason != "" })
	if len(s.Paused) > 0 || workerPaused { // one job to sample
		allowed = max(allowed, 1)
	}
	switch {
	case c.BacklogJobs > 0:
		allowed = max(allowed, c.BacklogJobs-ahead)
	case c.BacklogBytes > 0:
		return
	}
	// Grants that an endpoint leaves unused do not count: it may have nothing to submit, while others have.
	for _, other := range v.endpoints {
		allowed += min(other.idle, int(other.upTo)-len(other.answered))
	}
	if s.OpenGrants > allowed {
		v.w.violate("credit", "%s has %d open grants, %d are allowed: free demand %d, ahead %d, backlog %d",
			v.p.name, s.OpenGrants, allowed, s.FreeDemand, ahead, c.BacklogJobs)
	}
	if s.CreditWithheld {
		v.w.violate("credit", "%s grants while it withholds credit", v.p.name)
	}
}

// stored checks the answer to a submission against what is durable.
func (v *intakeView) stored(ep *endpointView, m protocol.Stored) {
	if m.Session == ep.session {
		ep.answered[m.Token] = queue.JobRef{MessageID: m.MessageID, StoreSeq: m.StoreSeq}
		if o, open := ep.offers[m.Token]; open {
			o.stored = true
			ep.offers[m.Token] = o
		}
		if m.Verdict == protocol.BodyMismatch {
			ep.answered[m.Token] = queue.JobRef{} // nothing of this token is in the queue
		}
	}
	if !v.newest() {
		return
	}
	f := v.w.ledger.bySeq[m.StoreSeq]
	switch {
	case f == nil || f.ref.MessageID != m.MessageID:
		v.w.violate("I-8", "%s says that %s is stored at %d, which is not durable", v.p.name, m.MessageID, m.StoreSeq)
	case m.Verdict == protocol.AlreadyConfirmed && (!f.settled || !f.finished(v.w.ledger) && f.confirms > 0):
		v.w.violate("I-8", "%s says that %s is confirmed, no handler finished it", v.p.name, m.MessageID)
	case m.Session == ep.session && !slices.ContainsFunc(ep.digests[m.Token], func(d queue.Digest) bool {
		return (d == f.digest) != (m.Verdict == protocol.BodyMismatch)
	}):
		v.w.violate("I-7", "%s answers %s with verdict %d", v.p.name, m.MessageID, m.Verdict)
	}
}

func (v *intakeView) producerEvent(event delivery.Event) {
	switch e := event.(type) {
	case delivery.ProducerAttached:
		v.endpoints[e.Conn] = &endpointView{
			credits: e.MaxCredits, answered: map[uint64]queue.JobRef{}, digests: map[uint64][]queue.Digest{}, offers: map[uint64]offer{},
		}
	case delivery.ProducerDetached:
		delete(v.endpoints, e.Conn)
	case delivery.ProducerMessage:
		if m, ok := e.Message.(protocol.Produced); ok && v.endpoints[e.Conn] != nil && m.Session == v.endpoints[e.Conn].session {
			heard := v.endpoints[e.Conn].digests
			if !slices.Contains(heard[m.Token], e.Digest) {
				heard[m.Token] = append(heard[m.Token], e.Digest)
			}
		}
		if m, ok := e.Message.(protocol.StoredAck); ok {
			v.acknowledged(e.Conn, m)
		}
	case delivery.SetIntake:
		v.closed = !e.Open
	}
}

// checkAccepted checks at the end that every acknowledgement was written (I-10).
func (v *intakeView) checkAccepted() {
	for _, ref := range slices.SortedFunc(maps.Keys(v.accepted), func(a, b queue.JobRef) int { return cmp.Compare(a.StoreSeq, b.StoreSeq) }) {
		if f := v.w.ledger.bySeq[ref.StoreSeq]; f != nil && f.ref == ref && !f.accepted {
			v.w.violate("I-10", "%s heard that the producer has forgotten %v and never wrote it down", v.p.name, ref)
		}
	}
}
