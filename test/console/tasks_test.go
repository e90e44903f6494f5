//go:build browser

package console

import "testing"

func TestATaskIsSuspendedAndResumed(t *testing.T) {
	r := startRun(t, keepResults)
	r.submit(job{ID: "first", Payload: []byte("ok")})
	b := openBrowser(t, r.origin+"/flows/orders#token="+r.token)
	b.sees("#task-limits", "order")
	b.click("#task-limits button")
	b.sees("#subject", "order")
	b.confirm("Suspend this task?")
	b.sees("#diagnosis", `Task "order" is suspended`)

	r.submit(job{ID: "held", Payload: []byte("ok")})
	b.sees("#task-limits", "1 job waits for its suspended task to be resumed")
	b.screenshot("task-limits")
	b.click("#diagnosis a")
	b.sees("#jobs", "Waits for its suspended task to be resumed")
	b.press("1")
	b.click("#task-limits [id^=resume-task]")
	b.sees("#diagnosis", "No job is waiting")
}
