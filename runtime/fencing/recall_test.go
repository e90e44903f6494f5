package fencing

import (
	"path/filepath"
	"testing"
	"time"

	clocktesting "k8s.io/utils/clock/testing"
)

func TestAChangeBesideASnapshotStaysPending(t *testing.T) {
	r := recall{record: record{path: filepath.Join(t.TempDir(), "seen.json")}, clock: clocktesting.NewFakePassiveClock(time.Now())}
	r.changed(0)
	r.keep(func() snapshot {
		defer r.changed(recordDeletions)
		return snapshot{Pods: []seenPod{{Name: "worker"}}}
	})
	if !r.isPending() {
		t.Fatal("the deletion of a pod that the file still holds is forgotten")
	}
	r.keep(func() snapshot { return snapshot{} })
	if r.isPending() {
		t.Error("something is pending though all is written")
	}
}
