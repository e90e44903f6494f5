package scalemetrics

import (
	"strings"
	"testing"

	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

func TestABrokersDepthCountsAndAnUnknownOneRemovesNoWorker(t *testing.T) {
	const unknown = -1
	reading := func(depth int64) *protocolv1.SourceStatus {
		return &protocolv1.SourceStatus{Reason: runtimeconfig.SourceReading, Depth: &depth}
	}
	away := &protocolv1.SourceStatus{Reason: runtimeconfig.SourceBrokerUnreachable}
	for name, c := range map[string]struct {
		source           *protocolv1.SourceStatus
		suspended        bool
		state            string
		stored, wanted   int64
		replicas         int32
		desired, backlog int64
	}{
		"an empty broker":          {source: reading(0), replicas: 3},
		"one message":              {source: reading(1), wanted: 1, desired: 1, backlog: 1},
		"many messages":            {source: reading(100), stored: 4, wanted: 104, desired: 52, backlog: 104},
		"under a limit":            {source: reading(100), stored: 4, wanted: 6, desired: 3, backlog: 104},
		"broker away":              {source: away, replicas: 3, desired: unknown},
		"broker away, at zero":     {source: away, desired: unknown},
		"broker away, few stored":  {source: away, stored: 6, wanted: 6, replicas: 3, desired: unknown},
		"broker away, many stored": {source: away, stored: 8, wanted: 8, replicas: 3, desired: 4, backlog: 8},
		"no pod":                   {source: &protocolv1.SourceStatus{Reason: runtimeconfig.SourceNotReporting}, desired: unknown},
		"not in the report":        {desired: unknown},
		"suspended, not reported":  {suspended: true},
		"paused":                   {source: &protocolv1.SourceStatus{Reason: runtimeconfig.SourcePaused, Depth: ptr.To[int64](9)}},
		"draining flow":            {source: away, state: runtimeconfig.StateDraining, replicas: 3},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage().reported("orders", c.stored, nil, wanting(c.wanted, 0), func(s *flowstats.Snapshot) {
				if c.source != nil {
					s.Stats.Sources = []*protocolv1.SourceStatus{{Name: "inbox", Reason: c.source.Reason, Depth: c.source.Depth}}
				}
				if c.state != "" {
					s.Stats.State = c.state
				}
			}).pool("packers", 2, []string{"orders"}, func(p *v1alpha1.WorkerPool) { p.Spec.Replicas = &c.replicas })
			s.world.Sources = []v1alpha1.JobSource{*builders.Source("inbox", "shop", "orders"), *builders.Source("other", "elsewhere", "orders")}
			if c.suspended {
				s.world.Sources[0].Spec.Suspend = v1alpha1.SwitchEnabled
			}
			all := s.world.Snapshot()
			got := all[poolOf("packers")]
			if c.desired == unknown {
				if !strings.Contains(got.Unknown, "the depth of source inbox is not known") || all[flowOf("orders")].Unknown == "" {
					t.Errorf("numbers are %+v, want those of the pool and the flow unknown", all)
				}
			} else if got.Unknown != "" || got.Desired != c.desired || got.Backlog != c.backlog {
				t.Errorf("numbers are %+v, want desired %d and backlog %d", got, c.desired, c.backlog)
			}
		})
	}
}
