package delivery

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

func TestAWithheldJobNamesTheOutageAndNoTime(t *testing.T) {
	r := startRetryRun(t, retrySetup{attempts: 5})
	r.down = true
	r.store("once", 200)
	r.wait(2 * time.Minute)
	scheduled, _ := r.ctl.ListJobs(JobFilter{Phase: JobScheduled}, 0, 200)
	if len(scheduled) == 0 {
		t.Fatal("no job is withheld")
	}
	want := ListedJob{Phase: JobScheduled, Wait: waits.Withheld, BlockedBy: "the end of an outage, to save its only attempt"}
	for _, listed := range scheduled {
		want.StoreSeq = listed.StoreSeq
		r.equal("listed", listed, want)
	}
	var withheld queue.JobRef
	for j := range r.ctl.jobs.parked[waits.Withheld] {
		withheld = j.Ref()
	}
	r.equal("next try", r.ctl.Progress(withheld).NextTry, Now(0))
	r.equal("count", r.ctl.Stats().Waits[waits.Withheld], int64(len(scheduled)))
}
