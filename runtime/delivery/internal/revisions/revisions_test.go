package revisions

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestOutcomes(t *testing.T) {
	var o Outcomes
	for _, step := range []struct {
		name string
		do   func()
		want Record
	}{
		{"a failure", func() { o.Fail(0, 1) }, Record{FailedJobs: 1, Steady: true}},
		{"its retry", func() { o.Fail(time.Second, 1) }, Record{FailedJobs: 1, Steady: true}},
		{"another job", func() { o.Fail(time.Second, 2) }, Record{FailedJobs: 2}},
		{"an unrelated success", func() { o.SucceedElsewhere(3) }, Record{FailedJobs: 2}},
		{"a retry elsewhere", func() { o.SucceedElsewhere(1) }, Record{FailedJobs: 2, FinishedElsewhere: true}},
		{"a success", o.Succeed, Record{Succeeded: true}},
	} {
		step.do()
		if diff := cmp.Diff(step.want, o.Record(steadyAfter, "", "")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", step.name, diff)
		}
	}
}
