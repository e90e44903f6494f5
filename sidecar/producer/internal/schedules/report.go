package schedules

import (
	"errors"
	"time"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// A delay is a problem after warnAfter. A lack of room gets longer, because without a backlog it lasts
// until a pool has woken.
const (
	warnAfter       = 5 * time.Second
	warnOfRoomAfter = time.Minute
)

// Report describes the schedules at the last check. Callers must not change it.
type Report struct {
	Schedules []jobjson.Schedule
	Problems  []*protocolv1.ScheduleProblem
	Warnings  []*protocolv1.ScheduleProblem
	// WantedSlots counts the due jobs for which only a worker can make room.
	WantedSlots int
}

// Report does not wait for the queue. It is empty for a nil Runner.
func (r *Runner) Report() Report {
	if r == nil || r.report.Load() == nil {
		return Report{}
	}
	return *r.report.Load()
}

func (r *Runner) publish(rules []rule) {
	var report Report
	for _, rule := range rules {
		e := r.entries[rule.Name]
		problem := e.problem(r.now())
		view := jobjson.Schedule{
			Name: rule.Name, Type: rule.Type, When: rule.describe(), Next: e.next(), Problem: flowstate.ScheduleCause(problem),
			LastJob: e.record.Last.ID, LastAt: e.record.Last.At, LastState: e.record.Last.Status,
		}
		if view.Problem != "" {
			report.Problems = append(report.Problems, problem)
		} else if rule.warning != "" {
			view.Problem = rule.warning
			report.Warnings = append(report.Warnings, &protocolv1.ScheduleProblem{Name: rule.Name, Invalid: rule.warning})
		}
		report.Schedules = append(report.Schedules, view)
		if e.lacksRoom() && e.flow.Dispatch {
			report.WantedSlots++
		}
	}
	r.report.Store(&report)
}

func (e *entry) lacksRoom() bool { return errors.As(e.failure, new(*endpoint.NoCreditError)) }

// problem has only a name if nothing is wrong.
func (e *entry) problem(now time.Time) *protocolv1.ScheduleProblem {
	p := &protocolv1.ScheduleProblem{Name: e.rule.Name}
	switch due := e.next(); {
	case e.rule.invalid != nil:
		p.Invalid = protocol.ClipReason(e.rule.invalid.Error())
	case e.lacksRoom():
		if now.Sub(e.failingSince) >= warnOfRoomAfter {
			p.StoreError = "spec.backlog has no room, and no worker is free"
		}
	case e.failure != nil && now.Sub(e.failingSince) >= warnAfter:
		p.StoreError = protocol.ClipReason(e.failure.Error())
	case e.record.Covered.Sub(now) >= warnAfter:
		p.StoreError = "the clock has gone back from " + e.record.Covered.Format(time.RFC3339)
	case e.flow.Dispatch && !due.IsZero() && now.Sub(due) >= warnAfter:
		p.HeldUpBy = e.blocker()
	}
	return p
}
