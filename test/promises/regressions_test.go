package promises

import (
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
)

// These scripts have found faults. They are written out, because a seed changes with the steps.
func TestScriptsThatHaveFoundFaults(t *testing.T) {
	call := func(o options) step { return step{verb: "call", options: [3]options{o}} }
	passTimeout, restart := step{verb: "wait", choice: 1}, step{verb: "restart"}
	for name, steps := range map[string][]step{
		"a failure job waits for a late handler after a restart": {call(options{task: taskCharge}), passTimeout, restart, restart},
		"so does that of a unique job":                           {call(options{task: taskCharge, unique: "article"}), passTimeout, restart},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				o := play(t, prepareMemory(t), script{maxAttempts: 1, steps: steps})
				if o.unchecked || len(o.broken) > 0 {
					t.Errorf("unchecked: %t, broken: %v\n%s", o.unchecked, o.broken, o.diary)
				}
			})
		})
	}
}
