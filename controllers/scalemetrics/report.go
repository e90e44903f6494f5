package scalemetrics

import (
	"cmp"
	"fmt"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// most bounds each number of a report, so that sums of nonsense do not run over. No queue holds that many jobs.
const most = 1 << 40

// heard is what is known of a flow.
type heard struct {
	flow   *v1alpha1.WorkPullingFlow
	report *protocolv1.FlowStats
	// unknown is why there is no report to go by, unheard that none has come yet.
	unknown string
	unheard bool
	// unknownDepth is why more jobs may wait at a broker than the report shows.
	unknownDepth string
}

func listen(flow *v1alpha1.WorkPullingFlow, report flowstats.Snapshot, now time.Time) heard {
	const unheard = "its producer has not reported to the operator yet"
	if report.Stats.GetFlowUid() != string(flow.UID) { // none, or that of an earlier flow of the name
		return heard{flow: flow, unknown: unheard, unheard: true}
	}
	switch report.Doubt(string(flow.UID), now) {
	case flowstats.NoDoubt:
		return heard{flow: flow, report: report.Stats, unknownDepth: flowstats.UnknownDepth(report.Stats)}
	case flowstats.Silent:
		return heard{flow: flow, unknown: "its producer does not report to the operator any more"}
	case flowstats.Stale:
		return heard{flow: flow, unknown: fmt.Sprintf("its producer has not reported for more than %s", flowstats.FreshFor)}
	case flowstats.Loading:
		return heard{flow: flow, unknown: "its producer loads the queue"}
	case flowstats.Failed:
		return heard{flow: flow, unknown: "its delivery has failed, and a person has to look at it"}
	case flowstats.Foreign, flowstats.Strange: // the former was told above
	}
	return heard{flow: flow, unknown: fmt.Sprintf("its producer is in state %q", report.Stats.State)}
}

// expect marks the depth as unknown if the producer does not know one of the flow's sources, because
// it has not read its new document.
func (h heard) expect(source *v1alpha1.JobSource) heard {
	feeds := h.report.GetState() == runtimeconfig.StateRunning && !source.IsSuspended() && h.flow.Spec.Queue.Type != v1alpha1.QueueMemory
	if feeds && flowstats.Source(h.report, source.Name) == nil {
		// The least text, because sources are listed in any order.
		why := fmt.Sprintf("the depth of source %s is not known (its flow's producer does not report it)", source.Name)
		h.unknownDepth = min(cmp.Or(h.unknownDepth, why), why)
	}
	return h
}

// numbers are those of the flow itself: facts, whatever its pools can do about them. The backlog
// includes the brokers' depths, because a source stores only a few jobs ahead of the workers.
func (h heard) numbers() autoscale.Numbers {
	backlog := bounded(h.report.GetBacklogJobs())
	for _, source := range flowstats.FeedingSources(h.report) {
		backlog += bounded(source.GetDepth())
	}
	return autoscale.Numbers{
		UID: h.flow.UID, Unknown: h.unknown, Unheard: h.unheard,
		Deferred: max(backlog-h.startable(), 0),
		Backlog:  backlog, InFlight: bounded(h.report.GetInFlight()), OldestAge: bounded(h.report.GetOldestBacklogAgeSeconds()),
	}
}

// startable is how many slots the flow wants for jobs that no worker holds.
func (h heard) startable() int64 { return bounded(flowstate.Startable(h.report)) }

// givesOut says whether jobs that wait can get to a worker.
func (h heard) givesOut() bool { return h.report.GetState() != runtimeconfig.StateSuspended }

func bounded(n int64) int64 { return min(max(n, 0), most) }
