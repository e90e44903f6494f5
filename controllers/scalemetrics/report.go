package scalemetrics

import (
	"fmt"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/flowstats"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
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
}

func listen(flow *v1alpha1.WorkPullingFlow, report flowstats.Snapshot, now time.Time) heard {
	const unheard = "its producer has not reported to the operator yet"
	if report.Stats.GetFlowUid() != string(flow.UID) { // none, or that of an earlier flow of the name
		return heard{flow: flow, unknown: unheard, unheard: true}
	}
	switch report.Doubt(string(flow.UID), now) {
	case flowstats.NoDoubt:
		return heard{flow: flow, report: report.Stats}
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

// numbers are those of the flow itself: facts, whatever its pools can do about them.
func (h heard) numbers() Numbers {
	return Numbers{
		UID: h.flow.UID, Unknown: h.unknown, Unheard: h.unheard,
		Deferred: max(bounded(h.report.GetBacklogJobs())-h.startable(), 0),
		Backlog:  bounded(h.report.GetBacklogJobs()), InFlight: bounded(h.report.GetInFlight()), OldestAge: bounded(h.report.GetOldestBacklogAgeSeconds()),
	}
}

// startable is how many slots the flow wants for jobs that no worker holds.
func (h heard) startable() int64 { return bounded(flowstats.Startable(h.report)) }

// givesOut says whether jobs that wait can get to a worker.
func (h heard) givesOut() bool { return h.report.GetState() != runtimeconfig.StateSuspended }

func bounded(n int64) int64 { return min(max(n, 0), most) }
