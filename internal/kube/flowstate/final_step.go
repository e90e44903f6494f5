package flowstate

import (
	"fmt"
	"strings"

	"github.com/workpulling/workpulling/api/v1alpha1"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/waits"
)

// HeldStep says that the final step of a batch does not start without a person.
func (f Flow) HeldStep(s *protocolv1.FlowStats) Problem {
	held := s.GetHeldStep()
	if held == nil {
		return Problem{}
	}
	step := waits.FinalStepPrefix + held.Batch
	cause := "waits for a batch that is gone"
	remedy := "start the step with " + f.jobCommand("retry", step) + ", or cancel it with " + f.jobCommand("cancel", step)
	state := "held"
	switch {
	case held.Surplus > 0:
		cause = "is held, because " + waits.HoldCause("", "", held.Surplus)
		remedy = "if so, cancel the step with " + f.jobCommand("cancel", step) + ", make the arguments equal in every run, and submit the batch again; " +
			"if the last run only listed fewer items, start the step with " + f.jobCommand("retry", step)
	case held.DeadLetter != "":
		cause = fmt.Sprintf("waits for dead letter %q", held.DeadLetter)
		state = "dead-lettered"
		remedy = "read why with " + f.ListDeadLetters() + ", then redrive it, or correct it in the console; to go on without its result, " + remedy
	case held.LostState != "":
		cause = "is held, because " + waits.HoldCause(held.LostMember, held.LostState, 0)
		remedy = "submit that job again from an SDK, with the option replace; to go on without its result, " + remedy
	}
	if others := s.GetHeldSteps() - 1; others > 0 {
		cause += ", and " + Count(others, "other final step is", "other final steps are") + " held"
		remedy += "; list them all with " + f.Command("workpulling jobs list "+f.Name+" --state held")
		state = "held"
	}
	return Warning(v1alpha1.ReasonJobHeldBack, fmt.Sprintf("the final step %q %s", step, cause), remedy).about(Subject{Job: step}).listing(state)
}

// incompleteBatch says that a batch will not get its final step unless its submission is repeated.
func (f Flow) incompleteBatch(s *protocolv1.FlowStats) Problem {
	batch := s.GetIncompleteBatch()
	if batch == "" {
		return Problem{}
	}
	cause := fmt.Sprintf("the submitter of batch %q has stopped before it stored the final step, so that step does not run", batch)
	_, name, _ := strings.Cut(batch, "|")
	remedy := fmt.Sprintf("if a job submits the batch, let it be retried or redrive it; otherwise repeat the call with %q as resume; to give up, run ", name) +
		f.Command("workpulling batches cancel "+f.Name+" "+argument(batch, "BATCH"))
	if others := s.GetIncompleteBatches() - 1; others > 0 {
		cause += ", and " + Count(others, "other batch is", "other batches are") + " incomplete too"
		remedy += "; list them all with " + f.Command("workpulling batches list "+f.Name)
	}
	return Warning(v1alpha1.ReasonJobHeldBack, cause, remedy)
}
