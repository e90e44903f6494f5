package producer

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/sidecar/producer/internal/sourcejobs"
)

const (
	// grantWait bounds the wait of a report for room, which is checked every grantPoll.
	grantWait = time.Second
	grantPoll = 20 * time.Millisecond
	// countTimeout bounds the counting of dead letters before one grant, so that the last grant does
	// not expire meanwhile.
	countTimeout = 4 * time.Second
)

// sourceRegistry has the latest report of the active pod of each source.
type sourceRegistry struct {
	document func() runtimeconfig.Producer
	volatile bool

	mu     sync.Mutex
	active map[string]*sourcePod
	rate   finishRate
}

// sourcePod is one report stream.
type sourcePod struct {
	status *protocolv1.SourceStatus
	jobs   *protocolv1.SourceJobs // of the latest grant
}

// note records a report, and returns whether its pod is the active one of its source.
func (r *sourceRegistry) note(pod *sourcePod, report *protocolv1.SourceStatus, jobs *protocolv1.SourceJobs) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.active == nil {
		r.active = map[string]*sourcePod{}
	}
	if r.active[report.GetName()] == nil {
		r.active[report.GetName()] = pod
	}
	pod.status, pod.jobs = report, jobs
	return r.active[report.GetName()] == pod
}

func (r *sourceRegistry) leave(pod *sourcePod) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if name := pod.status.GetName(); r.active[name] == pod {
		delete(r.active, name)
	}
}

// statuses returns one status for each source of the document.
func (r *sourceRegistry) statuses() (statuses []*protocolv1.SourceStatus) {
	if r.document == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, source := range r.document().Sources {
		silent := flowstate.New(runtimeconfig.SourceNotReporting,
			"no pod of the source is connected to the producer", "check that one is running, and read its log")
		current := &protocolv1.SourceStatus{
			Name: source.Name, Reason: silent.Reason, Message: silent.Message(), Cause: silent.Cause, Remedy: silent.Remedy,
		}
		if pod := r.active[source.Name]; pod != nil {
			current = proto.CloneOf(pod.status)
			current.Jobs = pod.jobs
		}
		if source.Suspended {
			current.Reason, current.Message = runtimeconfig.SourcePaused, "the source is suspended"
			current.Cause, current.Remedy = current.Message, ""
		}
		statuses = append(statuses, current)
	}
	return statuses
}

// wantedSlots returns the flow's wanted slots, plus those for the messages that wait at the brokers
// of reading sources.
func (r *sourceRegistry) wantedSlots(stats endpoint.ProducerStats, tally *sourcejobs.Tally) int {
	wanted := stats.WantedSlots
	if reason, _ := r.paused(stats); reason != "" || r.document == nil {
		return wanted
	}
	for _, source := range r.document().Sources {
		if report := r.latestReport(source.Name); !source.Suspended && report.GetReason() == runtimeconfig.SourceReading {
			slots := r.readAheadOf(source.Name, &stats, tally).slotsFor(report.GetDepth())
			wanted += min(slots, max(stats.SlotLimit-wanted, 0))
		}
	}
	return wanted
}

// latestReport returns nil if the source has no active pod. The caller must not change the report.
func (r *sourceRegistry) latestReport(name string) *protocolv1.SourceStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	if pod := r.active[name]; pod != nil {
		return pod.status
	}
	return nil
}

func (r *sourceRegistry) readAheadOf(name string, stats *endpoint.ProducerStats, tally *sourcejobs.Tally) readAhead {
	document, source := r.document(), r.configOf(name)
	ahead := readAhead{
		flow: stats, own: tally.Of(name), outbox: source.Outbox,
		minJobs: source.MinJobs, maxJobs: source.MaxJobs, limitsKeys: document.StrictKeys || document.KeyConcurrency > 0,
	}
	if source.Outbox {
		ahead.own = ahead.flowTotals()
	}
	return ahead
}

// configOf returns the zero value for a source that the flow does not have.
func (r *sourceRegistry) configOf(name string) runtimeconfig.ProducerSource {
	for _, source := range r.document().Sources {
		if source.Name == name {
			return source
		}
	}
	return runtimeconfig.ProducerSource{}
}

// paused says why the flow takes no jobs from sources, or returns empty strings.
func (r *sourceRegistry) paused(stats endpoint.ProducerStats) (reason, message string) {
	switch {
	case r.volatile:
		return runtimeconfig.SourceFlowNotDurable,
			"the flow keeps its jobs in memory and would lose acknowledged messages; use a flow with a Local or PostgreSQL queue"
	case stats.Phase == delivery.PhaseFailed:
		message = "the flow is halted"
	case stats.Phase == delivery.PhaseLoading:
		message = "the flow is loading its queue"
	case !stats.Intake.Open && stats.Intake.Dispatch:
		message = "the flow is draining"
	case !stats.Intake.Dispatch:
		message = "the flow is suspended"
	case stats.QueueFull:
		message = "the flow's queue is out of space"
	default:
		return "", ""
	}
	return runtimeconfig.SourcePaused, message
}

// grant answers a report.
func (r *sourceRegistry) grant(active bool, ahead readAhead, jobs *protocolv1.SourceJobs, now time.Time) *protocolv1.SourceGrant {
	document, stats := r.document(), ahead.flow
	grant := &protocolv1.SourceGrant{
		Active: active, MaxPayloadBytes: int64(maxPayload(document)), Strict: document.StrictKeys, Jobs: jobs, App: ahead.outbox,
		Level: protocol.Level,
	}
	grant.PausedReason, grant.PausedMessage = r.paused(*stats)
	if grant.GetPausedReason() == "" && ahead.own.Incomplete && ahead.maxJobs > 0 {
		grant.PausedReason, grant.PausedMessage = runtimeconfig.SourcePaused, "the flow is counting the source's dead letters"
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if active && grant.GetPausedReason() == "" {
		room, withCredit := ahead.room(r.rate.update(now, stats.Confirmed+stats.DeadLettered))
		grant.Room, grant.RoomWithCredit = int64(room), int64(withCredit)
	}
	return grant
}

// admit returns an error unless a caller may report for the named source.
func (r *sourceRegistry) admit(caller transport.Submitter, name string) error {
	source := r.configOf(name)
	if source.Name == "" {
		return status.Errorf(codes.NotFound, "the flow has no source %.253q; a new one is known within about a minute", name)
	}
	account := source.ServiceAccount
	if account != "" && caller.Subject != "system:serviceaccount:"+r.document().Namespace+":"+account {
		return status.Errorf(codes.PermissionDenied, "only the ServiceAccount %s may report for the source %s", account, name)
	}
	return nil
}

// Report serves one pod of a source, or tells it where the active producer is.
func (s *services) Report(stream protocolv1.Sources_ReportServer) error {
	producer, sources := s.member.producer(), &s.member.sources
	if producer == nil {
		return transport.RefuseAsStandby(stream, s.active())
	}
	caller, err := s.access(stream.Context(), transport.VerbCreate)
	if err != nil {
		refusal := transport.AsRefusal(err)
		producer.NoteRefusal(refusal)
		return refusal.Status()
	}
	pod := &sourcePod{}
	defer sources.leave(pod)
	for {
		report, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		reported := clipStatus(report.GetStatus())
		if pod.status != nil {
			reported.Name = pod.status.GetName()
		}
		if err := sources.admit(caller, reported.GetName()); err != nil {
			return err
		}
		grant, err := s.awaitGrant(stream.Context(), pod, reported, report.GetWait())
		if err != nil {
			return status.Error(codes.Unavailable, "the producer is stopping or stands by")
		}
		if err := stream.Send(grant); err != nil {
			return err
		}
	}
}

func (s *services) awaitGrant(ctx context.Context, pod *sourcePod, report *protocolv1.SourceStatus, wait bool) (*protocolv1.SourceGrant, error) {
	sources := &s.member.sources
	if err := s.member.queue.countDeadLetters(ctx); err != nil {
		s.member.log.V(1).Info("The dead letters of sources are not all counted yet", "cause", err.Error())
	}
	var finishedBefore uint64
	for waited := time.Duration(0); ; waited += grantPoll {
		producer := s.member.producer()
		if producer == nil {
			return nil, errStandby
		}
		stats, err := producer.Stats(ctx)
		if err != nil {
			return nil, err
		}
		ahead := sources.readAheadOf(report.GetName(), &stats, s.member.queue.currentTally())
		switch finished := stats.Confirmed + stats.DeadLettered; {
		case waited == 0:
			finishedBefore = finished
		case waited >= grantWait && finished > finishedBefore:
			ahead.overtaken = int(finished - finishedBefore)
		}
		jobs := ahead.jobs()
		grant := sources.grant(sources.note(pod, report, jobs), ahead, jobs, time.Now()) //nolint:forbidigo // pacing of sources
		// An answer with only RoomWithCredit is paced, so that a source which cannot use it does not ask in a loop.
		if !wait || grant.GetRoom() > 0 || grant.GetRoomWithCredit() > 0 && waited > 0 || waited >= grantWait {
			now := &protocolv1.SourceStatus{Reason: report.GetReason(), Depth: report.Depth, Jobs: grant.GetJobs()}
			grant.Jobs = proto.CloneOf(jobs) // other goroutines read the registry's copy
			grant.Jobs.ReadAheadBlocked = flowstate.Flow{}.ReadAheadBlocked(now).Found()
			return grant, nil
		}
		if !backoff.Sleep(ctx, grantPoll) {
			return nil, ctx.Err()
		}
	}
}

// clipStatus bounds what a source can add to the producer's own reports.
func clipStatus(s *protocolv1.SourceStatus) *protocolv1.SourceStatus {
	clipped := &protocolv1.SourceStatus{
		Name: s.GetName(), PodName: protocol.ClipReason(s.GetPodName()), ConfigHash: protocol.ClipReason(s.GetConfigHash()),
		Reason: protocol.ClipReason(s.GetReason()), Message: protocol.ClipReason(s.GetMessage()), StoredTotal: s.GetStoredTotal(),
		Cause: protocol.ClipReason(s.GetCause()), Remedy: protocol.ClipReason(s.GetRemedy()),
		SetAside: s.GetSetAside(), SetAsideMessage: protocol.ClipReason(s.GetSetAsideMessage()), SkippedRepeats: s.GetSkippedRepeats(),
		UnappliedCause: protocol.ClipReason(s.GetUnappliedCause()), UnappliedRemedy: protocol.ClipReason(s.GetUnappliedRemedy()),
	}
	if c := s.GetConsumer(); c != nil {
		clipped.Consumer = &protocolv1.SourceConsumer{Name: protocol.ClipReason(c.GetName()), InitialMessages: c.InitialMessages}
	}
	if s != nil {
		clipped.Depth = s.Depth
	}
	return clipped
}

// Sources returns the status of each of the flow's sources. The caller must not change them.
func (s *Sidecar) Sources() []*protocolv1.SourceStatus { return s.parts.member.sources.statuses() }

// isSourceAccount reports whether a ServiceAccount of the flow's namespace is that of a source, and of an outbox.
func (s *sidecar) isSourceAccount(name string) (isSource, isOutbox bool) {
	for _, source := range s.document.Load().Value.Sources {
		if source.ServiceAccount == name {
			isSource = true
			isOutbox = isOutbox || source.Outbox
		}
	}
	return isSource, isOutbox
}
