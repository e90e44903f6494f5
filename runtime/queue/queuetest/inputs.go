package queuetest

import (
	"math"
	"strings"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/queue"
)

// scannedInputs follows ScanInputs to its end, and returns "id status input" for each job.
func (f *fixture) scannedInputs(before int64, limit int) (lines []string) {
	f.Helper()
	scanner, ok := f.q.(queue.InputScanner)
	if !ok {
		f.t.Skip("this back-end is no queue.InputScanner")
	}
	for before != 0 {
		page, err := scanner.ScanInputs(f.Context(), before, limit)
		f.fails("scanning inputs", err, nil)
		if len(page.Jobs) > limit || page.Next >= before {
			f.Fatalf("a limit of %d below %d gave %d jobs, and the next page starts below %d", limit, before, len(page.Jobs), page.Next)
		}
		for _, job := range page.Jobs {
			lines = append(lines, strings.TrimSpace(job.MessageID+" "+job.Status+" "+string(job.Input.Data)))
		}
		before = page.Next
	}
	return lines
}

func (f *fixture) succeedWithInput(r queue.JobRef, logBytes int) {
	f.Helper()
	a := f.successOf(r, 2, logBytes)
	a.Input = history.Part{Data: []byte("of-" + r.MessageID), Size: int64(len("of-" + r.MessageID))}
	f.apply(queue.Batch{History: []queue.JobAttempt{f.attemptOf(r, 1), a}, Confirms: []queue.JobRef{r}, Results: []queue.JobResult{resultOf(r, "done")}})
}

var inputs = []scenario{
	{"a scan has every job once, newest first, with the input that it has kept", func(f *fixture) {
		f.equal("an empty queue", f.scannedInputs(math.MaxInt64, 1), []string(nil))
		f.deadLetter("failed", f.storeTask("dead"))
		forgotten := f.storeTask("forgotten")
		f.succeedWithInput(forgotten, 0)
		gone := f.store(numbered("gone", 20)...)
		f.confirm(gone...)
		f.forget(append(gone, forgotten)...)
		late := f.storeTask("late")
		f.succeedWithInput(f.storeTask("small"), 0)
		f.succeedWithInput(f.storeTask("logged"), history.MaxLogBytes)
		erased := f.storeTask("erased")
		f.succeedWithInput(erased, history.MaxLogBytes)
		f.reopen()
		f.erase(erased, nil)
		f.succeedWithInput(late, history.MaxLogBytes)
		f.confirm(f.storeTask("plain"))
		f.storeTask("waiting")

		want := []string{
			"waiting stored", "plain confirmed", "erased confirmed", "logged confirmed of-logged", "small confirmed of-small",
			"late confirmed of-late", "forgotten confirmed", "dead dead-lettered",
		}
		f.checkAcrossRestart(func() {
			for _, limit := range []int{1, 2, 5, 100} {
				f.equal("from the newest", f.scannedInputs(math.MaxInt64, limit), want)
				f.equal("below a job", f.scannedInputs(erased.StoreSeq, limit), want[3:])
			}
		})
	}},
}
