package delivery

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestQueuedCheckpoint(t *testing.T) {
	// A script's steps are durations and those below. Any other is the data of a checkpoint that waits for 1 s.
	acknowledge := func(code protocol.RefusalCode) func(featureRig) {
		return func(r featureRig) {
			r.hear("f", protocol.CheckpointAck{BindingID: r.flows["f"].binding, CheckpointID: r.group.lastCheckpoint, Code: code})
		}
	}
	register := func(adopted ...protocol.Adopted) func(featureRig) {
		return func(r featureRig) {
			r.connect("f")
			r.bind("f", "second", 1, adopted...)
		}
	}
	steps := map[string]func(featureRig){
		"stored":      acknowledge(""),
		"full":        acknowledge(protocol.RefusedQueueFull),
		"adopted":     register(protocol.Adopted{WorkerSeq: 1, StoreSeq: 1, MessageID: "a", Attempt: 1}),
		"not-adopted": register(),
		"hang-up":     featureRig.hangUp,
		"save":        func(r featureRig) { r.step(SaveCheckpoint{Run: 1, Data: []byte("S")}) },
		"delay":       func(r featureRig) { r.answer("a", HandlerDone{Outcome: protocol.Delayed}) },
		"confirm":     func(r featureRig) { r.finish("a") },
		"crash":       func(r featureRig) { r.step(AppRestarted{}) },
		"drain":       func(r featureRig) { r.step(Cordon{Force: true}) },
	}
	for name, c := range map[string]struct {
		script, sent, answers, outcome string
		running                        int
	}{
		"durable in time":                     {"A stored", "A", "durable", "", 1},
		"waits for a slow store":              {"A", "A", "", "", 1},
		"waits once, and sends the newest":    {"A 1s B C stored", "AC", "pending pending pending", "", 1},
		"waits again after the outage":        {"A 1s B stored C stored stored", "ABC", "pending pending durable", "", 1},
		"outlasts an absent producer":         {"hang-up A B 50s adopted", "B", "pending pending", "", 1},
		"a plain save keeps its wait":         {"hang-up save A 29s", "", "pending", "", 1},
		"a plain save does not discard it":    {"hang-up A save 30s adopted", "S", "pending unavailable", "", 1},
		"a success does not wait":             {"A 1s confirm", "A", "pending", "a confirmed", 0},
		"a delay waits past the timeout":      {"hang-up A delay 2m adopted 5s", "A", "pending", "", 1},
		"a delay follows the checkpoint":      {"hang-up A delay crash 2m adopted stored", "A", "pending", "a delayed", 0},
		"a crash follows the checkpoint":      {"hang-up A crash adopted stored", "A", "pending", "a nacked", 0},
		"a live producer keeps its copy":      {"A 1s B delay 13s", "AB", "pending pending dropped: unavailable", "a delayed", 0},
		"a full queue holds up no outcome":    {"A 1s delay full", "A", "pending dropped: queue-full", "a delayed", 0},
		"the job has moved":                   {"hang-up A delay not-adopted", "", "pending dropped: fenced", "", 0},
		"the slot is freed without a drain":   {"hang-up A delay 5m", "", "pending dropped: unavailable", "", 0},
		"a drain waits for the producer":      {"hang-up drain A delay 20m adopted stored", "A", "pending", "a delayed", 0},
		"a timeout sends the newest":          {"59s A B 1s", "AB", "pending dropped: fenced", "a abandoned", 1},
		"refused after the handler has ended": {"hang-up A delay B adopted", "A", "pending fenced", "", 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFeatureRig(t, 1)
			r.give("a", protocol.Delivery{})
			for word := range strings.FieldsSeq(c.script) {
				if step := steps[word]; step != nil {
					step(r)
				} else if pause, err := time.ParseDuration(word); err == nil {
					r.beat(pause, "f")
				} else {
					r.step(QueueCheckpoint{Run: 1, Data: []byte(word), Wait: time.Second})
				}
			}
			r.advance(10 * time.Millisecond)
			var sent, answers []string
			for _, m := range takeSaid[protocol.JobReport](r) {
				sent = append(sent, string(m.Checkpoint))
			}
			for _, code := range r.answers {
				if code == "" {
					code = "durable"
				}
				answers = append(answers, string(code))
			}
			r.want("sent", c.sent, strings.Join(slices.Compact(sent), ""))
			r.want("answers", c.answers, strings.Join(answers, " "))
			r.want("outcome", c.outcome, strings.Join(slices.Compact(r.outcomes("f")), ", "))
			r.want("running", c.running, r.group.Status(r.now).Running)
		})
	}
}

func TestALargeCheckpointNeedsAProducerThatStoresIt(t *testing.T) {
	type outcome struct {
		Reports int
		Answers []protocol.RefusalCode
	}
	for capabilities, want := range map[protocol.Capabilities]outcome{
		protocol.AllCapabilities: {Reports: 1},
		protocol.AllCapabilities &^ protocol.CanStoreLargeCheckpoints: {Answers: []protocol.RefusalCode{protocol.RefusedInvalid}},
	} {
		rig := newGroupRig(t, concurrency(1), "f")
		rig.flows["f"].capabilities = capabilities
		r := featureRig{rig.up("f")}
		r.give("a", protocol.Delivery{})
		r.step(SaveCheckpoint{Run: 1, Data: make([]byte, protocol.BaseCheckpointBytes+1)})
		r.want(capabilities.String(), want, outcome{len(takeSaid[protocol.JobReport](r)), r.answers})
	}
}
