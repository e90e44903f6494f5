package delivery

import (
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/backlog"
	"github.com/workpulling/workpulling/runtime/delivery/internal/container"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// intake takes jobs from producer endpoints: it grants credit and runs each job's handshake from
// Produced to StoredAck.
type intake struct {
	*env
	jobs   *jobTable
	writes *writeBatcher

	// beginReplacement is the settler's, which comes later among the Controller's parts.
	beginReplacement func(*protocol.Produced) (*replacement, string)

	open      bool // see SetIntake
	credit    credit
	replies   pendingReplies
	endpoints map[ConnID]*endpoint
	ordered   []*endpoint // in the order of attachment
	storing   int         // submissions taken and not stored yet
	// storingByKey has those of them that count against KeyMaxJobs.
	storingByKey map[protocol.KeyHash]int
	// Nothing else refers to a spare handshake: the write batcher drops it when it is stored,
	// endpoint.tokens when it is completed, and endpoint.order last.
	spare container.FreeList[handshake]
}

// fullRetryAfter is when to submit a job again that the queue could not take.
const fullRetryAfter = 5 * time.Second

// keyFullRetryAfter is fullRetryAfter for a key, which has room again as soon as one of its jobs ends.
const keyFullRetryAfter = time.Second

func newIntake(e *env, jobs *jobTable, writes *writeBatcher) *intake {
	in := &intake{
		env: e, jobs: jobs, writes: writes, open: true, credit: credit{env: e},
		endpoints: map[ConnID]*endpoint{}, storingByKey: map[protocol.KeyHash]int{},
	}
	in.replies = pendingReplies{env: e}
	in.replies.timer = newTimer(in.replies.sendDue)
	return in
}

func (in *intake) attach(ev ProducerAttached) {
	if _, ok := in.endpoints[ev.Conn]; ok {
		in.drop("endpoint-attached-twice")
		return
	}
	e := &endpoint{conn: ev.Conn, maxCredits: min(max(1, ev.MaxCredits), maxCredits), notify: ev.Notify, attached: true}
	e.grantTimer = newTimer(func(now Now) { in.credit.repeat(now, e) })
	e.storedTimer = newTimer(func(now Now) { in.repeatStored(now, e) })
	in.endpoints[ev.Conn] = e
	in.ordered = append(in.ordered, e)
	in.restartTokens(e)
}

func (in *intake) detach(conn ConnID) {
	e, ok := in.endpoints[conn]
	if !ok {
		return
	}
	e.attached = false
	in.credit.revoke(e)
	in.timers.stop(e.storedTimer)
	delete(in.endpoints, conn)
	in.ordered = slices.DeleteFunc(in.ordered, func(x *endpoint) bool { return x == e })
}

// beginSession starts the tokens of a new session, in which the endpoints submit again every job
// that has no answer.
func (in *intake) beginSession() {
	in.replies.clear()
	for _, e := range in.ordered {
		in.restartTokens(e)
	}
}

// endSession ends all tokens. The submissions that are not stored wait for the next session.
func (in *intake) endSession(now Now) {
	for _, e := range in.ordered {
		in.replies.add(now, e)
		in.restartTokens(e)
	}
	in.storing = 0
	clear(in.storingByKey)
}

func (in *intake) restartTokens(e *endpoint) {
	in.credit.revoke(e)
	e.resetTokens()
	in.timers.stop(e.storedTimer)
	in.credit.request(e)
}

// wantsCredit reports whether grant could give anything to anybody.
func (in *intake) wantsCredit() bool {
	return in.credit.wanted() && in.open && !in.writes.withholdsCredit()
}

// grant gives out the credit that the workers' demand or the backlog's bounds allow (G-050). Demand
// counts once: all jobs that will need it count against it, also the delayed ones and those being
// stored. sampleRoom is the capacity of a paused worker that has no job to sample.
func (in *intake) grant(now Now, waiting backlog.Counts, demand, sampleRoom int) {
	ahead := waiting.Jobs + in.storing
	limit := demand - ahead
	if limit <= 0 && in.storing == 0 && sampleRoom > ahead {
		limit = 1
	}
	switch jobs, bytes := in.cfg.BacklogJobs, in.cfg.BacklogBytes; {
	case bytes > 0 && waiting.Bytes >= bytes:
		return
	case jobs > 0:
		limit = max(limit, jobs-ahead)
	case bytes > 0:
		limit = max(limit, maxCredits)
	}
	in.credit.grant(now, limit, in.sequencesLeft())
}

// sender returns the endpoint that a message came from. If that has detached, it counts the message
// as dropped and returns nil.
func (in *intake) sender(conn ConnID) *endpoint {
	e := in.endpoints[conn]
	if e == nil {
		in.drop("unknown-endpoint")
	}
	return e
}

func (in *intake) producerMessage(now Now, ev ProducerMessage) {
	e := in.sender(ev.Conn)
	if e == nil {
		return
	}
	switch m := ev.Message.(type) {
	case protocol.Produced:
		in.produced(now, e, m, ev.Digest)
	case protocol.StoredAck:
		in.storedAck(e, m)
	default:
		in.drop("unknown-message")
	}
}

func (in *intake) produced(now Now, e *endpoint, m protocol.Produced, digest queue.Digest) {
	if in.phase != PhaseRunning {
		in.refuse(e, m, protocol.RefusedUnavailable, "the queue is being loaded", in.cfg.RetryInterval)
		return
	}
	if m.Session != in.session {
		in.refuse(e, m, protocol.RefusedStaleSession, "the token belongs to an earlier session", 0)
		return
	}
	if h := e.openAt(m.Token); h != nil {
		in.producedAgain(now, e, h, m, digest)
		return
	}
	if e.isCompleted(m.Token) {
		if e.completedOther(m, digest) {
			in.refuse(e, m, protocol.RefusedTokenReused, "the token was used for another job", 0)
		} else {
			in.drop("late-produced")
		}
		return
	}
	if code, reason, wait := in.admit(e, m); code != "" {
		in.refuse(e, m, code, reason, wait)
		return
	}
	key := in.limitedKey(m)
	if key != 0 && in.jobs.backlog.Unfinished(key)+in.storingByKey[key] >= in.cfg.KeyMaxJobs {
		in.refuseFullKey(now, e, m, digest)
		return
	}
	var replaced *replacement
	if m.Replaces != nil {
		var retry string
		replaced, retry = in.beginReplacement(&m)
		if retry != "" {
			in.refuse(e, m, protocol.RefusedUnavailable, retry, in.cfg.RetryInterval)
			return
		}
	}
	h := in.spare.Get()
	*h = handshake{endpoint: e, session: in.session, token: m.Token, job: m.Job, id: m.Job.MessageID, digest: digest, since: now}
	h.schedule = in.scheduleOf(&m)
	h.limitedKey = key
	h.replacement = replaced
	if key != 0 {
		in.storingByKey[key]++
	}
	if isNewFailureJob(&m) { // a redrive meanwhile must not start before it has superseded this job
		h.occupiedName = m.Schedule.Unique
		in.jobs.backlog.Keys().OccupyName(h.occupiedName)
	}
	if in.hasFeatures {
		h.submitter = m.Submitter
	}
	e.set(m.Token, h)
	in.storing++
	in.writes.queueStore(h)
	in.credit.use(now, e)
}

// admit decides whether the job of an unused token may be stored; an empty code means yes. A
// refused token stays open.
func (in *intake) admit(e *endpoint, m protocol.Produced) (code protocol.RefusalCode, reason string, wait time.Duration) {
	if in.sequencesLeft() <= 0 {
		return protocol.RefusedSequenceSpent, "the store sequence of this flow is used up", 0
	}
	if m.Token == 0 || m.Token > e.upTo {
		return protocol.RefusedNoCredit, "the token was not granted", in.cfg.RetryInterval
	}
	isFailureJob := protocol.IsFailureJob(m.Job.MessageID)
	if !in.open && !isFailureJob {
		return protocol.RefusedSuspended, "the flow takes no new jobs", maxBackoff
	}
	if err := m.Job.Validate(in.cfg.MaxPayloadBytes); err != nil && !isFailureJob {
		return protocol.RefusedInvalid, err.Error(), 0
	}
	if m.Schedule != nil && m.Schedule.Unique != 0 && !in.hasFeatures {
		return protocol.RefusedUnsupported, "the flow's queue does not support unique jobs", 0
	}
	if m.Schedule != nil && !in.hasFeatures {
		return protocol.RefusedUnsupported, "the flow's queue does not support scheduling options", 0
	}
	if m.Replaces != nil && !in.hasFeatures {
		return protocol.RefusedUnsupported, "the flow's queue cannot replace jobs", 0
	}
	if isNewFailureJob(&m) && !in.isStillDead(m.Job) {
		return protocol.RefusedUnavailable, "the job of this failure job has just stopped being a dead letter", in.cfg.RetryInterval
	}
	return "", "", 0
}

// limitedKey returns the key that a submission counts against, or 0. A known repeat adds no job, and
// the replacement of a key's dead letter may be what unblocks that key. A failure job is always stored,
// and so is a final step whose members may have filled the key.
func (in *intake) limitedKey(m protocol.Produced) protocol.KeyHash {
	if in.cfg.KeyMaxJobs == 0 || m.Schedule == nil || m.Schedule.KeyInherited || protocol.IsFailureJob(m.Job.MessageID) {
		return 0
	}
	merges := m.Replaces != nil && m.Replaces.Merge
	if merges || unblocksKey(m.Replaces) || in.jobs.named(m.Job.MessageID) != nil {
		return 0
	}
	return protocol.HashKey(m.Schedule.Key)
}

// refuseFullKey refuses a job like refuseStore, and so uses its token up.
func (in *intake) refuseFullKey(now Now, e *endpoint, m protocol.Produced, digest queue.Digest) {
	e.complete(completion{m.Token, m.Job.MessageID, digest})
	in.credit.use(now, e)
	in.drop("key-full")
	in.toProducer(e.conn, protocol.Refused{
		Session: m.Session, Token: m.Token, MessageID: m.Job.MessageID, Code: protocol.RefusedQueueFull, Key: m.Schedule.Key,
		Reason: "the job's key has as many unfinished jobs as the flow allows", RetryAfter: keyFullRetryAfter,
	})
}

// sequencesLeft returns how many more jobs the store sequence has room for, beyond those being
// stored (G-045).
func (in *intake) sequencesLeft() int64 {
	return protocol.MaxSequence - in.cursor - int64(in.storing)
}

// producedAgain handles a repeat within an open handshake: the first bytes stand (G-032, G-034).
func (in *intake) producedAgain(now Now, e *endpoint, h *handshake, m protocol.Produced, digest queue.Digest) {
	switch {
	case h.id != m.Job.MessageID || h.digest != digest:
		in.refuse(e, m, protocol.RefusedTokenReused, "the token was used for another job", 0)
	case h.stored:
		in.tellStored(now, e, h)
	default:
		in.drop("repeated-produced")
	}
}

func (in *intake) refuse(e *endpoint, m protocol.Produced, code protocol.RefusalCode, reason string, wait time.Duration) {
	in.drop(string(code))
	in.toProducer(e.conn, protocol.Refused{
		Session: m.Session, Token: m.Token, MessageID: m.Job.MessageID, Code: code, Reason: reason, RetryAfter: wait,
	})
}

// finishStore hands the outcome of a Store to its endpoint, if that is still there.
func (in *intake) finishStore(now Now, h *handshake, result queue.StoreResult) {
	if !in.doneStoring(h) {
		return
	}
	e := h.endpoint
	h.stored = true
	h.seq = result.StoreSeq
	h.verdict = result.Verdict
	e.order.Push(h)
	in.tellStored(now, e, h)
	if !e.storedTimer.armed() {
		in.timers.set(e.storedTimer, now+in.cfg.RetryInterval)
	}
}

func (in *intake) tellStored(now Now, e *endpoint, h *handshake) {
	h.toldAt = now
	in.todo.stored(StoredTo{e.conn, protocol.Stored{
		Session: h.session, Token: h.token, MessageID: h.id, StoreSeq: h.seq, Verdict: h.verdict,
	}})
}

// repeatStored repeats every unacknowledged Stored that is older than the retry interval (G-035).
func (in *intake) repeatStored(now Now, e *endpoint) {
	next := now + in.cfg.RetryInterval
	for n := e.order.First(); n < e.order.End(); n++ {
		h := e.order.At(n)
		if h.acked {
			continue
		}
		if now-h.toldAt >= in.cfg.RetryInterval {
			in.tellStored(now, e, h)
		}
		next = min(next, h.toldAt+in.cfg.RetryInterval)
	}
	if e.order.Len() > 0 {
		in.timers.set(e.storedTimer, next)
	}
}

func (in *intake) storedAck(e *endpoint, m protocol.StoredAck) {
	if m.Session != in.session || in.phase != PhaseRunning {
		in.drop(string(protocol.RefusedStaleSession))
		return
	}
	h := e.openAt(m.Token)
	if h == nil || !h.stored || h.id != m.MessageID {
		in.drop("unexpected-stored-ack")
		return
	}
	h.acked = true
	e.complete(completion{m.Token, h.id, h.digest})
	if h.verdict != protocol.BodyMismatch { // that sequence belongs to another job
		in.writes.queueAccept(queue.JobRef{MessageID: h.id, StoreSeq: h.seq})
	}
	for e.order.Len() > 0 && e.order.Front().acked {
		in.spare.Put(e.order.Pop())
	}
	if e.order.Len() == 0 {
		in.timers.stop(e.storedTimer)
	}
	in.credit.request(e)
}

// refuseStore ends a handshake whose job the queue had no room for. Its token is used up, so that a
// late repeat of it is not taken for a new job.
func (in *intake) refuseStore(h *handshake, cause error) {
	if !in.doneStoring(h) {
		return
	}
	e := h.endpoint
	e.complete(completion{h.token, h.id, h.digest})
	in.drop(string(protocol.RefusedQueueFull))
	in.toProducer(e.conn, protocol.Refused{
		Session: h.session, Token: h.token, MessageID: h.id, Code: protocol.RefusedQueueFull,
		Reason: protocol.ClipReason("the queue is full: " + cause.Error()), RetryAfter: fullRetryAfter,
	})
	in.credit.request(e)
}

// doneStoring releases the job of a handshake, and reports whether its endpoint waits for an answer.
func (in *intake) doneStoring(h *handshake) bool {
	in.storing--
	if in.storingByKey[h.limitedKey] > 1 {
		in.storingByKey[h.limitedKey]--
	} else {
		delete(in.storingByKey, h.limitedKey)
	}
	in.jobs.backlog.Keys().VacateName(h.occupiedName)
	h.job = protocol.Job{}
	return h.endpoint.attached && h.session == in.session
}

// notifyConfirmed tells the endpoints that asked for it that a job's confirm is durable.
func (in *intake) notifyConfirmed(ref queue.JobRef) {
	if !in.cfg.DeliveryConfirmation {
		return
	}
	for _, e := range in.ordered {
		if e.notify {
			in.toProducer(e.conn, protocol.DeliveryConfirmed{Session: in.session, MessageID: ref.MessageID, StoreSeq: ref.StoreSeq})
		}
	}
}
