//go:build compat

package compat

import (
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/onsi/gomega"
)

// leaveReplacedJob stores a job with a key, replaces it, and kills the run.
func (i installation) leaveReplacedJob(t *testing.T) []*job {
	r := i.start(t, current, 0)
	defer r.stop(os.Kill)
	first, second := plainJob("job", "first"), plainJob("job", "second")
	first.header.Set("Workpulling-Key", "tenant")
	second.header.Set("Workpulling-Key", "tenant")
	second.header.Set("Workpulling-Replace", "true")
	r.submit(first, second)
	second.header.Del("Workpulling-Replace")
	return []*job{second}
}

func TestReleaseRunsAReplacementOrRefusesItsQueueUntouched(t *testing.T) {
	t.Parallel()
	if released.isFirstRelease() {
		t.Skip("this release has neither keys nor exports")
	}
	if !released.isEarlyRelease() {
		t.Skip("this release knows replaced jobs")
	}
	runs := func(t *testing.T, flow installation, jobs []*job) {
		r := flow.start(t, released, 1)
		defer r.stop(os.Interrupt)
		r.expectFinished(jobs, flow.dir)
		gomega.NewWithT(t).Expect(r.job(http.MethodGet, jobs[0].path(), nil, "").Sequence).To(gomega.BeEquivalentTo(2))
	}
	for _, kind := range queueKinds {
		t.Run(kind+" without strict order", func(t *testing.T) {
			t.Parallel()
			flow := install(t, kind)
			runs(t, flow, flow.leaveReplacedJob(t))
		})
		t.Run(kind+" with strict order", func(t *testing.T) {
			t.Parallel()
			const strict = "keys: {ordering: Strict}"
			g, flow := gomega.NewWithT(t), install(t, kind)
			flow.spec = strict
			jobs := flow.leaveReplacedJob(t)
			before := flow.fingerprint(t)
			r := flow.start(t, released, 0)
			g.Eventually(r.output, time.Minute).Should(gomega.ContainSubstring("format 5"))
			r.stop(os.Interrupt)
			g.Expect(flow.fingerprint(t)).To(gomega.Equal(before))

			restored := install(t, kind)
			restored.spec = strict
			restored.restore(t, released, flow.export(t, current))
			runs(t, restored, jobs)
		})
	}
}
