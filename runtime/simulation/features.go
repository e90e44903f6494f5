package simulation

import (
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// featureEvery is which seeds add the job features to their profile: options, limits, cancellations,
// results, checkpoints and callbacks.
const featureEvery = 3

// plainEvery is which seeds run on a queue without job features, as a user may supply one.
const plainEvery = 10

// The situations in which the rules of the job features and of batching are put to the test.
const (
	metClockStep     = "wall clock stepped"
	metLimitsChanged = "limits changed"
	metScheduled     = "scheduled job dispatched"
	metStoredDelay   = "delay kept over a load"
	metRunNow        = "job run now"
	metExpired       = "job expired"
	metLimitReached  = "concurrency limit reached"
	metBlockedKey    = "key blocked by a dead letter"
	metOvertaking    = "high job waited for a slot"
	metFailingKey    = "key slowed for its failures"
	metCancelled     = "job cancelled"
	metHandlerTold   = "handler told of a cancellation"
	metSuccessStood  = "success won against a cancellation"
	metResult        = "result stored"
	metLargeResult   = "oversized result reported"
	metCallback      = "callback stored"
	metResumed       = "attempt resumed from a checkpoint"
	metFenced        = "checkpoint fenced"
	metSettlingLimit = "most outcomes awaited durability"
	metAcceptWaited  = "accept waited for a batch"

	metReplaced       = "waiting job replaced"
	metReplacedLetter = "dead letter replaced"

	metTaskLimitReached = "task's limit reached"
	metSupersededLetter = "dead letter superseded"
	metSuperseded       = "unique job superseded"
	metFailureJob       = "failure job asked for"
	metStartRecorded    = "single start recorded"
	metTaskAttemptsUsed = "task's attempts used up"
)

// Situations lists the keys of Counts.Situations.
var Situations = []string{
	metClockStep, metLimitsChanged, metScheduled, metStoredDelay, metRunNow, metExpired, metLimitReached,
	metBlockedKey, metOvertaking, metFailingKey, metCancelled, metHandlerTold, metSuccessStood, metResult, metLargeResult,
	metCallback, metResumed, metFenced, metSettlingLimit, metAcceptWaited, metReplaced, metReplacedLetter,
	metTaskLimitReached, metSuperseded, metSupersededLetter, metFailureJob, metStartRecorded, metTaskAttemptsUsed,
}

// maxResult is the result limit of the flows that keep results. Handlers exceed it on purpose.
const maxResult = 48

// wallEpoch is the wall time at which every world begins.
var wallEpoch = time.Unix(1_700_000_000, 0)

// features says how a world uses the job features. Shares are of all submissions.
type features struct {
	keys                     int
	keyed, delayed, expiring float64
	// expireRetries never changes in a world, because a change applies only to later failures.
	expireRetries      bool
	high, low          float64
	plainUntil         time.Duration // earlier jobs have no options, so workers prefetch them
	results, callbacks bool
	checkpoints        float64 // share of the runs
	requestEvery       time.Duration
	// failingKey, unless empty, is a key whose every job fails until the storm ends.
	failingKey string
	// revisions is nil unless jobs have tasks.
	revisions []*protocol.TaskTable
}

// failingKeyEvery is the share of the faultless seeds in which the busiest key fails.
const failingKeyEvery = 3

// retryExpiredEvery is the share of the seeds with features in which an expiry limits only the first start.
const retryExpiredEvery = 4

func drawFeatures(rng *rand.Rand, p Profile) *features {
	return &features{
		keys: pick(rng, 1, 2, 4), keyed: pick(rng, 0, 0.5, 0.9, 1), delayed: pick(rng, 0, 0.1, 0.5),
		expiring: pick(rng, 0, 0, 0.1, 0.4), high: pick(rng, 0, 0.1, 0.7), low: pick(rng, 0, 0.2),
		plainUntil: pick(rng, 0, 0, p.Storm/8), results: rng.IntN(3) > 0, callbacks: rng.IntN(3) > 0,
		checkpoints: pick(rng, 0, 0.3, 0.9), requestEvery: p.Storm / pick[time.Duration](rng, 3, 15, 60),
	}
}

// drawTunables is Profile.draw with the settings of the world's features.
func (w *world) drawTunables() tunables {
	t := w.profile.draw(w.rng)
	if w.features == nil {
		return t
	}
	c := &t.controller
	c.KeyConcurrency, c.MaxConcurrency = pick(w.rng, 0, 1, 2), pick(w.rng, 0, 0, 0, 1, 3)
	c.StrictKeys, c.SkipDeadLetters = w.chance(0.5), w.chance(0.5)
	c.StartsPerSecond = pick(w.rng, 0, 0, 0, 0, 5, 40.0)
	c.ExpireRetries = w.features.expireRetries
	c.WakeAhead = pick(w.rng, time.Second, time.Minute)
	if c.Callbacks = w.features.callbacks; w.features.results {
		c.MaxResultBytes = maxResult
		c.History.Logs = true
	}
	return t
}

// keyFails reports whether the jobs of a key fail because of their key.
func (w *world) keyFails(key string) bool {
	return w.features != nil && !w.healing && key != "" && key == w.features.failingKey
}

func (w *world) meet(situation string) { w.counts.Situations[situation]++ }

// addOptions draws the options of a new submission.
func (w *flow) addOptions(sub *submission) {
	f := w.features
	if f == nil || sub.due < f.plainUntil {
		return
	}
	set := func(header, value string) {
		if sub.job.Headers == nil {
			sub.job.Headers = map[string]string{}
		}
		sub.job.Headers[header] = value
	}
	if w.hasTasks() {
		w.addTask(sub, set)
	}
	at := func(d time.Duration) string { return wallEpoch.Add(d).UTC().Format(time.RFC3339Nano) }
	if w.chance(f.keyed) {
		// The first key is a heavy user's.
		set(protocol.HeaderKey, "key"+strconv.Itoa(pick(w.rng, 0, w.rng.IntN(f.keys))))
	}
	if w.chance(f.low) {
		set(protocol.HeaderPriority, "low")
	} else if w.chance(f.high) {
		set(protocol.HeaderPriority, "high")
	}
	start := sub.due
	if w.chance(f.delayed) {
		start += w.upTo(15 * time.Second)
		set(protocol.HeaderNotBefore, at(start))
	}
	if w.chance(f.expiring) {
		set(protocol.HeaderExpires, at(start+time.Millisecond+w.someTime(3*time.Second)))
	}
}

// withSchedule parses the options of a submission, as the producer's host does.
func (p *producer) withSchedule(message protocol.FromProducer) protocol.FromProducer {
	m, ok := message.(protocol.Produced)
	if !ok || p.w.features == nil {
		return message
	}
	var err error
	if m.Schedule, err = protocol.ParseSchedule(m.Job.Headers, p.wall()); err != nil {
		p.w.violate("handshake", "the options of %s are refused: %v", m.Job.MessageID, err)
	}
	m.Schedule = withUniqueName(m.Schedule, m.Job)
	return m
}

// wall is the producer's wall clock, which drifts with its monotonic one.
func (p *producer) wall() time.Time { return p.wallStart.Add(p.clock.read(p.w.now)) }

// latestWall is the latest time that the producer's wall clock has shown.
func (p *producer) latestWall() time.Time {
	if wall := p.wall(); wall.After(p.wallPeak) {
		return wall
	}
	return p.wallPeak
}

func (p *producer) stepWall(by time.Duration) {
	p.w.meet(metClockStep)
	p.wallPeak, p.wallStart = p.latestWall(), p.wallStart.Add(by)
	p.take(delivery.ClockSet{Wall: p.wall()})
}

// useFeatures does what users and operators do to a flow with job features, until the storm ends.
func (w *flow) useFeatures() {
	if w.healing {
		return
	}
	w.plan(w.someTime(w.features.requestEvery), w.useFeatures)
	p := w.active()
	if !p.serves() {
		return
	}
	switch n := w.rng.IntN(12); {
	case n < 2:
		w.decide(pick(w.rng, Redriven, Redriven, DeadLetterDropped))
	case n < 4 && w.profile.faultless:
	case n == 2:
		p.stepWall(w.upTo(20*time.Second) - 10*time.Second)
	case n == 3:
		w.meet(metLimitsChanged)
		c, drawn := p.config, w.drawTunables().controller
		c.KeyConcurrency, c.StrictKeys, c.SkipDeadLetters = drawn.KeyConcurrency, drawn.StrictKeys, drawn.SkipDeadLetters
		c.MaxConcurrency, c.StartsPerSecond = drawn.MaxConcurrency, drawn.StartsPerSecond
		p.reconfigure(c)
	case len(w.ledger.open) == 0:
	case n < 7:
		f := w.anyOpen()
		f.hurried = true
		p.take(delivery.RunNowRequested{Ref: f.ref, Audit: "the simulation runs it now"})
	default:
		refs := make([]queue.JobRef, pick(w.rng, 1, 1, 1, 3))
		for i := range refs {
			f := w.anyOpen()
			f.cancelAsked, refs[i] = true, f.ref
		}
		p.cancel(refs)
	}
}

// anyOpen chooses an unsettled job, and prefers one that runs.
func (w *flow) anyOpen() (f *life) {
	for range 4 {
		if f = pick(w.rng, w.ledger.open...); f.running > 0 {
			break
		}
	}
	return f
}

// cancel repeats a cancellation until the controller calls it durable, as runtime/endpoint does.
func (p *producer) cancel(refs []queue.JobRef) {
	machine, ok := p.machine.(interface {
		Requests(queue.JobRef) delivery.RequestState
	})
	if !ok || p.failed || p.w.healing {
		return
	}
	p.take(delivery.CancelRequested{Refs: refs, Audit: "the simulation cancels"})
	var waiting []queue.JobRef
	for _, ref := range refs {
		switch state := machine.Requests(ref); {
		case state.CancelStored && !p.w.ledger.bySeq[ref.StoreSeq].cancelStored:
			p.w.violate("cancel", "%s calls the cancellation of %v stored, and it is not", p.name, ref)
		case state.Held && !state.CancelStored:
			waiting = append(waiting, ref)
		}
	}
	if len(waiting) > 0 {
		p.w.plan(p.w.upTo(400*time.Millisecond), func() { p.receive(func() { p.cancel(waiting) }) })
	}
}

// unblockKeys decides about a dead letter that rightly blocks a job, as a person would after the storm.
func (w *flow) unblockKeys() {
	if p := w.active(); w.features != nil && p.serves() {
		for _, f := range w.ledger.open {
			if before := w.ledger.blocker(f, p.config); before != nil && before.dead {
				w.meet(metBlockedKey)
				w.decideAbout(before, pick(w.rng, Redriven, DeadLetterDropped))
			}
		}
	}
}

// --- the handler

// job returns the run's job, or nil if the queue has none of that sequence and id.
func (r *run) job() *life {
	if f := r.flow.ledger.bySeq[r.delivery.StoreSeq]; f != nil && f.ref.MessageID == r.delivery.Job.MessageID {
		return f
	}
	return nil
}

// answer returns a result that no other run has, and notes it for the job.
func (r *run) answer() *protocol.Output {
	w := r.flow
	body := []byte(w.name("result") + string(w.payload(w.rng.IntN(maxResult))))
	output := protocol.Output{ContentType: "text/plain", Body: body, Size: int64(len(body))}
	r.job().answers = append(r.job().answers, output)
	return &output
}

// saveCheckpoints lets a handler store checkpoints for as long as it runs.
func (s *sidecar) saveCheckpoints(r *run) {
	s.w.plan(s.w.someTime(s.w.profile.Handler.mean/2<<min(len(r.checkpoints), 6)), func() {
		s.receive(func() {
			if r.done {
				return
			}
			data := s.w.name("checkpoint")
			r.checkpoints, r.savedLate = append(r.checkpoints, data), r.abandoned
			s.take(delivery.SaveCheckpoint{Run: r.id, Data: []byte(data)})
			s.saveCheckpoints(r)
		})
	})
}

// notifyCancelled tells a handler that its job is cancelled. Half of the handlers stop.
func (s *sidecar) notifyCancelled(id delivery.RunID) {
	r := s.runs[id]
	if r == nil || r.done {
		return
	}
	s.w.meet(metHandlerTold)
	if r.told = true; !r.job().cancelStored {
		s.w.violate("cancel", "%s tells the handler of %v before the cancellation is stored", s.name, r.job().ref)
	}
	if s.w.chance(0.5) {
		outcome := pick(s.w.rng, protocol.Nacked, protocol.Nacked, protocol.Rejected, protocol.Delayed)
		s.finishIn(s.w.upTo(200*time.Millisecond), r, delivery.HandlerDone{Outcome: outcome})
	}
}

// checkpointAnswered checks what a handler is told about its latest checkpoint.
func (s *sidecar) checkpointAnswered(a delivery.CheckpointAnswered) {
	r := s.runs[a.Run]
	switch {
	case r == nil || r.done:
	case a.Code == protocol.RefusedFenced:
		s.w.meet(metFenced)
	case a.Code != "":
	case r.savedLate:
		s.w.violate("checkpoint", "%s accepts a checkpoint of an abandoned attempt of %v", s.name, r.job().ref)
	default:
		r.flow.ledger.checkpointAcknowledged(r)
	}
}
