package pool

import (
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/scaling/sizing"
	"github.com/workpulling/workpulling/runtime/waits"
)

const (
	// explainEvery is how often the explanation of an unchanged size may cause a status write.
	explainEvery = 15 * time.Second
	// A problem with the target is shown once it has lasted for unmetAfter, and until it has been
	// absent for unmetFor.
	unmetAfter = 10 * time.Second
	unmetFor   = time.Minute
)

// observeWaits adds to o what the reports say of why jobs wait. Without a target, every waiting job is late.
func (f flowReports) observeWaits(pool string, s sizing.Settings, o *sizing.Observation) {
	o.OnlyScheduled = true
	for name, report := range f {
		o.OnlyScheduled = o.OnlyScheduled && report.Jobs.GetRunnable() == 0
		o.HeldBack = o.HeldBack || !o.Unknown && f.omitsLateJobs(name, s.TargetWait-o.StartTime)
		o.Long += s.LongJobs(report.Executions[pool].GetRunningFor())
	}
}

// omitsLateJobs reports whether a flow has late jobs that its wanted slots leave out. The planner would
// take the few that it sees for the whole queue, and leave a large backlog to one worker. Jobs that
// are not stored yet have no known age, so they count as late.
func (f flowReports) omitsLateJobs(flow string, late time.Duration) bool {
	report := f[flow]
	var waiting int64
	for _, source := range flowstats.FeedingSources(report) {
		waiting += source.GetDepth()
	}
	if report.OldestBacklogAgeSeconds >= int64(late/time.Second) {
		waiting += flowstate.Waits(report).Sum(func(m waits.Meaning) bool { return m.Clock == waits.LongestWait && m.Demand != waits.NoSlot })
	}
	return report.State != runtimeconfig.StateSuspended && waiting > flowstate.Startable(report)
}

// targetView is what the status says of a wait target.
type targetView struct {
	// Active says that the target, and not the number of jobs, decides the size.
	Active      bool
	Explanation string
	Problem     flowstate.Problem
}

// targetStatus turns decisions, which change with every report, into a steady targetView.
type targetStatus struct {
	settings sizing.Settings
	// explanation was taken at explainedAt, from a decision for replicas.
	explanation string
	explainedAt time.Time
	replicas    int
	// unmet was last found at unmetAt. metAt is when the target was last met.
	unmet          sizing.Unmet
	unmetAt, metAt time.Time
}

func (s *targetStatus) update(d sizing.Decision, settings sizing.Settings, o sizing.Observation) targetView {
	if s.settings != settings { // the edit may be the remedy
		*s = targetStatus{settings: settings}
	}
	outdated := s.explainedAt.IsZero() || o.Replicas > 0 && o.Now.Sub(s.explainedAt) >= explainEvery
	if outdated && d.Explanation != s.explanation || d.Replicas != s.replicas {
		s.explanation = d.Explanation
		s.explainedAt = o.Now
		s.replicas = d.Replicas
	}
	if o.Unknown {
		s.explainedAt = time.Time{}
	}
	if d.Unmet.Cause == "" || s.metAt.IsZero() {
		s.metAt = o.Now
	}
	switch {
	case d.Unmet == s.unmet:
		s.unmetAt = o.Now
	case s.unmet.Cause == "" && o.Now.Sub(s.metAt) >= unmetAfter, s.unmet.Cause != "" && o.Now.Sub(s.unmetAt) >= unmetFor:
		s.unmet = d.Unmet
		s.unmetAt = o.Now
	}
	view := targetView{Active: true, Explanation: s.explanation}
	if s.unmet.Cause != "" {
		view.Problem = flowstate.Warning(v1alpha1.ReasonWaitTargetUnmet, s.unmet.Cause, s.unmet.Remedy)
	}
	return view
}
