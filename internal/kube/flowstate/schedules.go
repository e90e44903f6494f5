package flowstate

import (
	"cmp"
	"fmt"

	"github.com/workpulling/workpulling/api/v1alpha1"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// ScheduleCause says why a schedule stores no job, or returns "".
func ScheduleCause(p *protocolv1.ScheduleProblem) string {
	switch {
	case p.GetHeldUpBy() != "":
		return fmt.Sprintf("its job %q is unfinished", p.GetHeldUpBy())
	case p.GetStoreError() != "":
		return "its job cannot be stored: " + p.GetStoreError()
	}
	return p.GetInvalid()
}

func invalidSchedule(s *protocolv1.FlowStats) Problem {
	for _, p := range s.GetScheduleProblems() {
		if p.GetInvalid() != "" {
			return Warning(v1alpha1.ReasonScheduleInvalid, p.GetInvalid(), cmp.Or(p.GetRemedy(), "correct it in spec.schedules")).
				Causing("schedule " + p.GetName() + " does not run")
		}
	}
	return Problem{}
}

// oversizedStep sets no condition, because the schedule runs as it would in a crontab.
func oversizedStep(s *protocolv1.FlowStats) Problem {
	warnings := s.GetScheduleWarnings()
	if len(warnings) == 0 {
		return Problem{}
	}
	return Warning(v1alpha1.ReasonScheduleStepTooLarge, warnings[0].GetInvalid(), "use everySeconds, or a larger unit as in \"0 */2 * * *\"").
		Causing("schedule " + warnings[0].GetName() + " runs more often than its step suggests")
}

func (f Flow) heldUpSchedule(s *protocolv1.FlowStats) Problem {
	for _, p := range s.GetScheduleProblems() {
		if p.GetInvalid() != "" {
			continue
		}
		remedy := "remove that cause, or edit the schedule to start it again"
		if p.GetHeldUpBy() != "" {
			remedy = "read why with " + f.jobCommand("get", p.GetHeldUpBy()) + ", then wait, cancel the job, or run the schedule less often"
		}
		return Warning(v1alpha1.ReasonScheduleHeldUp, ScheduleCause(p), remedy).
			Causing("schedule " + p.GetName() + " is held up").about(Subject{Job: p.GetHeldUpBy()})
	}
	return Problem{}
}
