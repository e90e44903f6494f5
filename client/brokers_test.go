package client

import (
	"testing"
	"time"
)

func liveWith(depth int64, finished uint64) *Live {
	return &Live{Totals: Totals{Stored: finished, Confirmed: finished}, Sources: []Source{{Depth: &depth}, {}}}
}

func TestTheDiagnosisCountsMessagesAtBrokers(t *testing.T) {
	o := observation{report: &report{Sources: liveWith(1900, 0).Sources}}
	for want, d := range map[string]Diagnosis{
		"Jobs are moving, and 1900 messages wait at the broker":     {Health: HealthOK, Cause: "Jobs are moving"},
		"The flow has no job, and 1900 messages wait at the broker": {Health: HealthOK, Reason: reasonIdle, Cause: "No job is waiting"},
		"The flow is suspended (1900 messages wait at the broker)":  {Health: HealthWarning, Cause: "The flow is suspended"},
	} {
		if got := o.withBrokers(d).Cause; got != want {
			t.Errorf("the cause is %q, want %q", got, want)
		}
	}
}

func TestTheTimeToEmptyCountsMessagesAtBrokers(t *testing.T) {
	earlier := Status{Time: time.Unix(0, 0), Live: liveWith(1014, 0)}
	now := Status{Time: time.Unix(10, 0), Live: liveWith(994, 20), Counts: &Counts{Running: 2, Runnable: 4}}
	if rates, _ := now.RatesSince(earlier); rates.SecondsToEmpty != 500 {
		t.Errorf("empty in %v s, want 500", rates.SecondsToEmpty)
	}
}
