package client

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// explainFailingKey completes a producer's warning about a failing key, which has neither the handler's
// message nor the task. It drops the warning if another one has both.
func (f *Flow) explainFailingKey(ctx context.Context, problems []flowstate.Problem) []flowstate.Problem {
	at := slices.IndexFunc(problems, func(p flowstate.Problem) bool {
		return p.Reason == v1alpha1.ReasonKeysFailing && p.Action.State == jobjson.StateRetrying && p.Key != ""
	})
	if at < 0 {
		return problems
	}
	key := problems[at].Key
	if slices.ContainsFunc(problems, func(p flowstate.Problem) bool { return p.Reason == v1alpha1.ReasonJobFailing && p.Action.Type == key }) {
		return slices.Delete(problems, at, at+1)
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	page, _ := f.Jobs(ctx, JobFilter{State: jobjson.StateRetrying, Key: key}, 0, 1) // the warning holds without it
	if len(page.Items) > 0 {
		problems[at].Cause = withFailureOf(page.Items[0], problems[at].Cause)
	}
	return problems
}

// withFailureOf puts a job's whole reason in the place of its start, and its task in the place of a key
// that is only the task's name.
func withFailureOf(job Job, cause string) string {
	reason := job.LastFailure.Reason
	if start, found := strings.CutSuffix(cause, protocol.WithoutResponse(reason)); found && reason != "" {
		cause = start + strings.ReplaceAll(strconv.Quote(reason), "`", `\x60`) // backquotes mark commands
	}
	if name := strconv.Quote(job.Key); job.Key == job.Type {
		cause = strings.Replace(cause, "key "+name, "task "+name, 1)
	}
	return cause
}
