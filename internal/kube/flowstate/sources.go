package flowstate

import (
	"fmt"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func (f Flow) sourceFailure(s *protocolv1.SourceStatus) Problem {
	switch s.GetReason() {
	case runtimeconfig.SourceReading, runtimeconfig.SourceConnecting, runtimeconfig.SourcePaused:
		return Problem{}
	}
	p := New(s.GetReason(), s.GetCause(), s.GetRemedy())
	if p.Remedy == "" && f.Namespace != "" {
		p.Remedy = "see " + f.Command("kubectl describe jobsource "+s.GetName())
	}
	return p.Causing("source " + s.GetName() + " does not read")
}

// SetAside says that a source keeps messages that it cannot turn into jobs.
func SetAside(s *protocolv1.SourceStatus) Problem {
	if s.GetSetAside() <= 0 {
		return Problem{}
	}
	cause := fmt.Sprintf("source %s has set %s aside: %s", s.GetName(), Count(s.GetSetAside(), "message", "messages"), s.GetSetAsideMessage())
	return Warning(v1alpha1.ReasonMessagesSetAside, cause, "remove the cause, or delete the message where the source reads it")
}

// lostOutbox sets no condition, because the source may have been removed on purpose.
func (f Flow) lostOutbox(s *protocolv1.FlowStats) Problem {
	if s.GetLostOutbox() == "" {
		return Problem{}
	}
	return Warning(v1alpha1.ReasonOutboxUnread, "the flow has had no outbox source since "+s.GetLostOutbox(),
		"add the JobSource that \"workpulling outbox "+f.Name+"\" prints, or delete the flow from the outbox's table of flows; this warning ends after a week").
		Causing("jobs that are submitted in transactions do not run")
}

// SourceJobs returns how many jobs and dead letters of a source the flow holds, or nil if unknown.
func SourceJobs(s *protocolv1.SourceStatus) *int64 {
	if s.GetJobs() == nil {
		return nil
	}
	return new(s.GetJobs().GetUnfinished() + s.GetJobs().GetDeadLetters())
}

// ReadAheadBlocked says that a source leaves messages at its broker because of jobs that more workers
// would not finish.
func (f Flow) ReadAheadBlocked(s *protocolv1.SourceStatus) Problem {
	const reason = v1alpha1.ReasonReadAheadBlocked
	if s.GetReason() != runtimeconfig.SourceReading || s.Depth != nil && s.GetDepth() == 0 {
		return Problem{}
	}
	jobs := s.GetJobs()
	limit, dead, heldBack := jobs.GetMaxJobs(), jobs.GetDeadLetters(), jobs.GetHeldBack()
	// The margin keeps the problem from ending each time that a job finishes.
	filled := limit > 0 && jobs.GetUnfinished()+dead >= limit-limit/10 && 2*(dead+heldBack) > limit
	ofLimit := fmt.Sprintf(" fill its spec.readAhead.maxJobs of %d", limit)
	var p Problem
	switch {
	case filled && dead >= heldBack:
		p = Warning(reason, "dead letters"+ofLimit, "find them with "+f.ListDeadLetters()+" and redrive or drop them, or raise the limit").listing("dead-lettered")
		if dead >= limit {
			p.Severity = v1alpha1.SeverityError
		}
	case filled:
		p = Warning(reason, "jobs that wait for their key, a start time or a retry"+ofLimit,
			"see what they wait for with "+f.Command("workpulling jobs list "+f.Name)+", or raise the limit").listing("")
	case jobs.GetBacklogBlocked():
		p = Warning(reason, "jobs that wait for their key, a start time or a retry fill the flow's backlog", "raise the flow's spec.backlog")
	default:
		return Problem{}
	}
	return p.Causing("source " + s.GetName() + " leaves messages at the broker, whose retention still applies")
}

// SettingNotApplied says that a source reads, but not as its spec says.
func SettingNotApplied(s *protocolv1.SourceStatus) Problem {
	if s.GetUnappliedCause() == "" {
		return Problem{}
	}
	return Warning(v1alpha1.ReasonSettingNotApplied, s.GetUnappliedCause(), s.GetUnappliedRemedy()).
		Causing("source " + s.GetName() + " reads, but not as intended")
}

// ConsumerCreated describes a consumer that a source has made.
func ConsumerCreated(name string, messages int64) string {
	return fmt.Sprintf("created the consumer %s, which will deliver %s already in the stream, and all new ones",
		name, Count(messages, "message that is", "messages that are"))
}
