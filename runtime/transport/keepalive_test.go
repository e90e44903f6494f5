package transport

import (
	"testing"

	"github.com/workpulling/workpulling/runtime/delivery"
)

func TestTheKernelGivesAPeerTheWholeLivenessDeadline(t *testing.T) {
	if deadline := delivery.DefaultControllerConfig().Deadline; keepaliveTimeout < deadline {
		t.Errorf("a connection that takes no bytes is reset after %s, before the deadline of %s", keepaliveTimeout, deadline)
	}
}
