package scalemetrics

import (
	"strings"
	"testing"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

func TestAnUnreadablePoolLeavesTheBacklogToTheOthers(t *testing.T) {
	flows := []string{"orders"}
	numbers := newStage().reported("orders", 10, nil).pool("good", 1, flows).pool("bad", 1, flows, func(p *v1alpha1.WorkerPool) {
		p.Annotations = map[string]string{"workpulling.dev/unreadable": `{"Field":"spec.update.maxSurge"}`}
	}).world.Snapshot()
	if good, bad := numbers[poolOf("good")], numbers[poolOf("bad")]; good.Desired != 10 || !strings.Contains(bad.Unknown, "maxSurge") {
		t.Errorf("got %+v and %+v", good, bad)
	}
}
