package promises

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
)

// These scripts have found faults. They are written out, because a seed changes with the steps.
func TestScriptsThatHaveFoundFaults(t *testing.T) {
	call := func(o options) step { return step{verb: "call", options: [3]options{o}} }
	passTimeout, restart := step{verb: "wait", choice: 1}, step{verb: "restart"}
	unique := options{task: taskCharge, unique: "article"}
	delayed := options{task: taskCharge, unique: "article", delay: time.Minute}
	fanOut := step{verb: "fan out in a job", options: [3]options{{task: taskCharge}, {task: taskCharge}}}
	for name, s := range map[string]script{
		"a failure job waits for a late handler after a restart": {
			maxAttempts: 1, steps: []step{call(options{task: taskCharge}), passTimeout, restart, restart},
		},
		"so does that of a unique job": {
			maxAttempts: 1, steps: []step{call(unique), passTimeout, restart},
		},
		"cancelling a parent ends the dead letters of its batch, and a late success still ends their failure jobs": {
			maxAttempts: 1, steps: []step{call(options{task: taskCharge}), fanOut, passTimeout, {verb: "cancel a parent"}},
		},
		"a late success after a redrive ends the failure job that is running": {
			maxAttempts: 3, steps: []step{
				call(options{task: taskOnce}), {verb: "wait", choice: 2}, {verb: "redrive"}, {verb: "succeed"}, {verb: "fail"},
			},
		},
		"a lost worker leaves a warning in the dead letter of a task with one attempt": {
			maxAttempts: 3, steps: []step{call(options{task: taskOnce}), {verb: "kill"}, {verb: "kill"}},
		},
		"a drop on a full volume keeps the failure job": {
			maxAttempts: 1, steps: []step{call(options{task: taskCharge}), {verb: "fill the volume"}, {verb: "fail"}, {verb: "drop"}},
		},
		"an edit that sends the default key keeps the unique name": {
			keyByType: true, maxAttempts: 3, steps: []step{call(delayed), {verb: "edit"}, call(unique)},
		},
		"a merge whose answer is lost makes one job": {
			maxAttempts: 3, steps: []step{call(unique), {verb: "fail"}, {verb: "lose an answer"}, call(unique), {verb: "fail"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				o := play(t, prepareMemory(t), s)
				if o.unchecked || len(o.broken) > 0 {
					t.Errorf("unchecked: %t, broken: %v\n%s", o.unchecked, o.broken, o.diary)
				}
			})
		})
	}
}
