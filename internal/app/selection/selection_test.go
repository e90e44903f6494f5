package selection

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
)

// fakeFlow has one job on each page. All its batches have a waiting step, except "plain".
type fakeFlow []client.Job

func (f fakeFlow) Jobs(_ context.Context, filter client.JobFilter, after int64, _ int) (page client.Page[client.Job], _ error) {
	job := f[after]
	inBatch := filter.Batch == "" || filter.Batch == job.Batch && job.Key != "step"
	hasKey := filter.Key == "" || filter.Key == job.Key
	if inBatch && hasKey && strings.HasPrefix(job.ID, filter.IDPrefix) {
		page.Items = []client.Job{job}
	}
	page.Next = (after + 1) % int64(len(f))
	return page, nil
}

func (f fakeFlow) Job(_ context.Context, id string) (client.Job, error) {
	return f[slices.IndexFunc(f, func(job client.Job) bool { return job.ID == id })], nil
}

func (fakeFlow) Batch(_ context.Context, id string) (b client.Batch, _ error) {
	if id != "plain" {
		b.FinalStep = client.FinalStep{ID: "|then|" + id, State: "waiting"}
	}
	return b, nil
}

var (
	member = client.Job{ID: "member", Batch: "may", Key: "a"}
	step   = client.Job{ID: "|then|may", Batch: "may", Key: "step", Phase: "scheduled"}
	other  = client.Job{ID: "other", Batch: "plain", Key: "b"}
)

// effect is what a question says about final steps.
type effect struct {
	Selected string
	Steps    int
	Holds    bool
}

func TestACancellationCountsTheStepsThatItEndsOrHolds(t *testing.T) {
	all := fakeFlow{member, step, other}
	for name, c := range map[string]struct {
		flow   fakeFlow
		filter client.JobFilter
		want   effect
	}{
		"all jobs":                 {all, client.JobFilter{}, effect{"member |then|may other", 1, false}},
		"a whole batch":            {all, client.JobFilter{Batch: "may"}, effect{"member |then|may", 1, false}},
		"a part of a batch":        {all, client.JobFilter{Batch: "may", Key: "a"}, effect{"member", 0, true}},
		"nothing of a batch":       {all, client.JobFilter{Batch: "may", Key: "b"}, effect{}},
		"a batch without a step":   {all, client.JobFilter{Batch: "plain"}, effect{"other", 0, false}},
		"a key":                    {all, client.JobFilter{Key: "a"}, effect{"member", 0, true}},
		"a key, but no step waits": {fakeFlow{other}, client.JobFilter{Key: "b"}, effect{"other", 0, false}},
		"only steps":               {all, client.JobFilter{Key: "step"}, effect{"|then|may", 1, false}},
	} {
		c.filter.State = "stored"
		var ids []string
		count, err := ToCancel(t.Context(), c.flow, c.filter, func(job client.Job) bool {
			ids = append(ids, job.ID)
			return true
		})
		if diff := cmp.Diff(c.want, effect{strings.Join(ids, " "), count.FinalSteps, count.holdsStep}); diff != "" || err != nil || count.Jobs != len(ids) {
			t.Errorf("%s: counted %d, %v\n%s", name, count.Jobs, err, diff)
		}
	}
}

func TestAMemberHoldsAStepThatIsNotCancelledWithIt(t *testing.T) {
	for name, c := range map[string]struct {
		jobs []client.Job
		want effect
	}{
		"a member":              {[]client.Job{member}, effect{Holds: true}},
		"a member and its step": {[]client.Job{step, member}, effect{Steps: 1}},
		"other jobs":            {[]client.Job{other, {ID: "alone"}}, effect{}},
	} {
		count := OfJobs(t.Context(), fakeFlow{}, c.jobs)
		if diff := cmp.Diff(c.want, effect{Steps: count.FinalSteps, Holds: count.holdsStep}); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestADropWarnsWhileAStepWaits(t *testing.T) {
	released := step
	released.Phase = "running"
	for want, flow := range map[string]fakeFlow{jobtext.MemberDropped: {member, step}, "": {member, released}} {
		if got := DropWarning(t.Context(), flow); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
