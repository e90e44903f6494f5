package flow

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestPositionAndLossOutliveTheProducer(t *testing.T) {
	type told = runtimeconfig.QueuePosition
	type outcome struct {
		Sequence, Lost int64
		Told           *told
		Event          bool
	}
	o := serving()
	o.flow.Spec.Queue.Type = v1alpha1.QueuePostgreSQL
	s := o.stats.Stats
	s.QueueId, s.Position = o.flow.QueueID(), &protocolv1.QueuePosition{}
	resume := func(nonce, sequence, lost int64) func() {
		return func() {
			o.flow.Spec.RecoverNonce, s.RecoverNonce, s.State = nonce, nonce, runtimeconfig.StateRunning
			s.Position = &protocolv1.QueuePosition{RecoverNonce: nonce, LastSequence: sequence}
			s.LastLoss = &protocolv1.QueueLoss{RecoverNonce: nonce, Jobs: lost, Message: "missing"}
		}
	}
	used, resumed := &told{Used: true}, &told{RecoverNonce: 1, Used: true}
	for _, step := range []struct {
		name string
		edit func()
		want outcome
	}{
		{"new flow", func() {}, outcome{}},
		{"first job", func() { s.Position.LastSequence = 1 }, outcome{Sequence: 1, Told: used}},
		{"more jobs cause no write", func() { s.Position.LastSequence = 120 }, outcome{Sequence: 1, Told: used}},
		{"another change", func() { s.BacklogJobs++ }, outcome{Sequence: 120, Told: used}},
		{"halt", func() { s.State, s.Position.LastSequence = runtimeconfig.StateFailed, 150 }, outcome{Sequence: 150, Told: used}},
		{"a new pod knows less", func() { s.Position.LastSequence = 100 }, outcome{Sequence: 150, Told: used}},
		{"new nonce", func() { o.flow.Spec.RecoverNonce = 1 }, outcome{Sequence: 150, Told: &told{LastSequence: 150}}},
		{"recovery", resume(1, 100, 50), outcome{100, 50, resumed, true}},
		{"another pod reports it too", resume(1, 100, 30), outcome{100, 50, resumed, false}},
		{"a pod without the record", func() { s.LastLoss = nil }, outcome{100, 50, resumed, false}},
		{"second recovery", resume(2, 0, 100), outcome{0, 150, &told{RecoverNonce: 2}, true}},
		{"another queue", func() { o.flow.Annotations = map[string]string{v1alpha1.AnnotationQueueID: "other"} }, outcome{Lost: 150}},
	} {
		step.edit()
		before := o.flow.Status
		after, _ := makeStatus(o, plan{}, applied{})
		o.flow.Status = after
		got := outcome{after.Position.LastSequence, *after.LostJobs, expectedPosition(o.flow), lossNote(&before, &after) != ""}
		if diff := cmp.Diff(step.want, got); diff != "" {
			t.Fatalf("%s (-want +got):\n%s", step.name, diff)
		}
	}
}
