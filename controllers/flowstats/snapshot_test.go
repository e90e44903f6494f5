package flowstats

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestDoubt(t *testing.T) {
	now := time.Now()
	report := func(state string, change func(*Snapshot)) Snapshot {
		s := Snapshot{Stats: &protocolv1.FlowStats{FlowUid: "u", State: state}, Connected: true, At: now}
		change(&s)
		return s
	}
	unchanged := func(*Snapshot) {}
	for name, tc := range map[string]struct {
		report Snapshot
		want   Doubt
	}{
		"none":                  {Snapshot{}, Silent},
		"disconnected":          {report(runtimeconfig.StateRunning, func(s *Snapshot) { s.Connected = false }), Silent},
		"old":                   {report(runtimeconfig.StateRunning, func(s *Snapshot) { s.At = now.Add(-FreshFor - 1) }), Stale},
		"of an earlier flow":    {report(runtimeconfig.StateRunning, func(s *Snapshot) { s.Stats.FlowUid = "v" }), Foreign},
		"loading":               {report(runtimeconfig.StateLoading, unchanged), Loading},
		"failed":                {report(runtimeconfig.StateFailed, unchanged), Failed},
		"standby":               {report(runtimeconfig.StateStandby, unchanged), Strange},
		"without a state":       {report("", unchanged), Strange},
		"running":               {report(runtimeconfig.StateRunning, unchanged), NoDoubt},
		"suspended":             {report(runtimeconfig.StateSuspended, unchanged), NoDoubt},
		"draining its backlog":  {report(runtimeconfig.StateDraining, unchanged), NoDoubt},
		"as old as it may be":   {report(runtimeconfig.StateRunning, func(s *Snapshot) { s.At = now.Add(-FreshFor) }), NoDoubt},
		"of a flow without UID": {report(runtimeconfig.StateRunning, func(s *Snapshot) { s.Stats.FlowUid = "" }), Foreign},
	} {
		if got := tc.report.Doubt("u", now); got != tc.want {
			t.Errorf("%s: %d, want %d", name, got, tc.want)
		}
	}
}
