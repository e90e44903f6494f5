package client

import (
	"testing"
)

func TestFilterSendsSucceededAsConfirmed(t *testing.T) {
	if got := (JobFilter{State: "succeeded"}).query().Get("state"); got != "confirmed" {
		t.Errorf("sent the state %q, want confirmed", got)
	}
}
