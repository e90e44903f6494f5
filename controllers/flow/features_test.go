package flow

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/waits"
)

// withFeatures is a serving flow that uses every feature, with a current producer and worker.
func withFeatures() *observation {
	o := serving()
	o.flow.Spec.Keys = &v1alpha1.KeysSpec{Ordering: v1alpha1.OrderingStrict}
	o.flow.Spec.Results, o.flow.Spec.Callback = &v1alpha1.ResultsSpec{}, v1alpha1.CallbackSpec{URL: "http://shop.test/"}
	o.stats.Stats.Jobs = &protocolv1.JobCounts{}
	return o
}

func TestStatusListsTheLimitedTasks(t *testing.T) {
	o := serving()
	o.stats.Stats.LimitedTasks = []*protocolv1.LimitedTask{{Name: "locate", StartsPerSecond: 2, Waits: []int64{waits.TaskRate: 7}}}
	o.flow.Status, _ = makeStatus(o, plan{}, applied{})
	want := []v1alpha1.LimitedTaskStatus{{Name: "locate", Limits: "2/s", WaitsFor: "7 jobs wait for their task's rate limit"}}
	if diff := cmp.Diff(want, o.flow.Status.LimitedTasks); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	o.stats.Stats.LimitedTasks = nil
	if status, _ := makeStatus(o, plan{}, applied{}); status.LimitedTasks != nil {
		t.Errorf("a removed limit stays: %+v", status.LimitedTasks)
	}
}

func TestFeatureConditionsNameCauseAndRemedy(t *testing.T) {
	table := leveledFields
	leveledFields = []leveledField{
		{name: "spec.limits", level: protocol.MinLevel + 1, used: func(o *observation) bool { return o.flow.Spec.Limits != nil }},
		{name: "spec.history", level: protocol.MinLevel + 1, needsWorkers: true, used: func(o *observation) bool { return o.flow.Spec.History.Logs != "" }},
	}
	t.Cleanup(func() { leveledFields = table })
	belowFloor := func(o *observation) { o.stats.Stats.Level = 0 }
	atFloor := func(o *observation) { o.stats.Stats.Level = protocol.MinLevel }
	useFields := func(o *observation) {
		o.flow.Spec.Limits, o.flow.Spec.History.Logs = &v1alpha1.LimitsSpec{}, v1alpha1.SwitchEnabled
	}
	for name, c := range map[string]struct {
		edit func(*observation)
		// want maps a condition to "status/reason", or to "" if it is absent. text is part of Ready's message.
		want map[string]string
		text []string
	}{
		"all supported": {edit: func(*observation) {}, want: map[string]string{
			"Ready": "True/Serving", "FeaturesSupported": "True/FeaturesSupported",
			"HasBlockedKeys": "False/NoBlockedKeys", "CallbackFailing": "False/NoCallbackFailure",
		}},
		"scheduled and limited jobs are no fault": {
			edit: func(o *observation) {
				s := o.stats.Stats
				s.BacklogJobs, s.Jobs.Scheduled, s.Jobs.Blocked = 9, 4, 5
				s.PausedRevisions = []*protocolv1.PausedRevision{{}}
			},
			want: map[string]string{"Ready": "True/Serving", "DeliveryStalled": "False/NotStalled"},
		},
		"a producer before 0.8": {
			edit: belowFloor,
			want: map[string]string{"Ready": "False/ProducerOutdated", "FeaturesSupported": "False/ProducerOutdated", "Stalled": "True/ProducerOutdated"},
			text: []string{"before 0.8", "loses the jobs", "kubectl patch -n shop wpf orders"},
		},
		"a producer before 0.8 that is being replaced": {
			edit: func(o *observation) { belowFloor(o); o.flow.Spec.Runtime.UpdatePolicy = v1alpha1.UpdateRolling },
			want: map[string]string{"Ready": "False/ProducerOutdated", "Stalled": "", "Reconciling": "True/ProducerOutdated"},
		},
		"a producer that has not loaded its queue": {
			edit: func(o *observation) { belowFloor(o); o.stats.Stats.State = "Loading" },
			want: map[string]string{"Ready": "False/QueueLoading", "FeaturesSupported": "Unknown/ProducerSilent"},
		},
		"a producer and workers of 0.8": {
			edit: atFloor,
			want: map[string]string{"Ready": "True/Serving", "FeaturesSupported": "True/FeaturesSupported"},
		},
		"a producer below the level of fields": {
			edit: func(o *observation) { atFloor(o); useFields(o) },
			want: map[string]string{"Ready": "False/ProducerOutdated", "FeaturesSupported": "False/ProducerOutdated"},
			text: []string{"ignores spec.limits, spec.history;"},
		},
		"a standby before 0.8": {
			edit: func(o *observation) { o.stats.Standbys = []*protocolv1.FlowStats{{PodName: "orders-producer-1"}} },
			want: map[string]string{"Ready": "True/StandbyOutdated", "FeaturesSupported": "False/StandbyOutdated"},
			text: []string{"standby orders-producer-1", "before 0.8"},
		},
		"a standby below the level of fields": {
			edit: func(o *observation) {
				useFields(o)
				o.stats.Stats.Level = protocol.MinLevel + 1
				o.stats.Standbys = []*protocolv1.FlowStats{{PodName: "orders-producer-1", Level: protocol.MinLevel}}
			},
			want: map[string]string{"Ready": "True/StandbyOutdated", "FeaturesSupported": "False/StandbyOutdated"},
			text: []string{"standby orders-producer-1"},
		},
		"workers below the level of a field": {
			edit: func(o *observation) {
				useFields(o)
				o.stats.Stats.Workers = []*protocolv1.BoundWorker{{Pool: "b"}, {Pool: "a"}, {Pool: "b"}, {Pool: "c", Level: protocol.MinLevel + 1}}
				o.stats.Stats.Level = protocol.MinLevel + 1
			},
			want: map[string]string{"Ready": "True/WorkersOutdated", "FeaturesSupported": "False/WorkersOutdated"},
			text: []string{"ignores spec.history;", "kubectl patch -n shop wpool a b --type"},
		},
		"a suspended dispatch": {
			edit: func(o *observation) {
				o.flow.Spec.SuspendDispatch = v1alpha1.SwitchEnabled
				o.stats.Stats.State = "Suspended"
			},
			want: map[string]string{"Ready": "True/Suspended", "FeaturesSupported": "True/FeaturesSupported"},
			text: []string{"new jobs are stored"},
		},
		"a suspended task": {
			edit: func(o *observation) { o.flow.Spec.SuspendTasks = []string{"mail", "scan"} },
			want: map[string]string{"Ready": "True/TaskSuspended", "DeliveryStalled": "False/NotStalled"},
			text: []string{`task "mail" and 1 other are suspended`, "workpulling resume orders --task 'mail'"},
		},
		"blocked keys": {
			edit: func(o *observation) { o.stats.Stats.Jobs.BlockedKeys = 2 },
			want: map[string]string{"Ready": "True/KeysBlocked", "HasBlockedKeys": "True/KeysBlocked"},
			text: []string{"2 keys", "workpulling dead-letters list orders", "deadLetterPolicy"},
		},
		"a full key": {
			edit: func(o *observation) {
				o.flow.Spec.Keys.MaxJobs, o.stats.Stats.Jobs.FullKeys = 5, 1
			},
			want: map[string]string{"FeaturesSupported": "True/FeaturesSupported", "DeliveryStalled": "False/KeysFull"},
		},
		"a failing key": {
			edit: func(o *observation) { o.stats.Stats.Jobs.FailingKeys = 1 },
			want: map[string]string{"Ready": "True/Serving", "DeliveryStalled": "False/KeysFailing"},
		},
		"handlers that delay every job": {
			edit: func(o *observation) { o.stats.Stats.DelayReason = "the handler answered 503" },
			want: map[string]string{"Ready": "True/Serving", "DeliveryStalled": "False/JobsDelayed"},
		},
		"a job that keeps failing": {
			edit: func(o *observation) { o.stats.Stats.FailingJob = "bad" },
			want: map[string]string{"Ready": "True/Serving", "DeliveryStalled": "False/JobFailing"},
		},
		"a job that keeps timing out": {
			edit: func(o *observation) { o.stats.Stats.TimingOutJob, o.stats.Stats.FailingJob = "slow", "slow" },
			want: map[string]string{"Ready": "True/Serving", "DeliveryStalled": "False/JobTimesOut"},
		},
		"a failing callback": {
			edit: func(o *observation) { o.stats.Stats.CallbackMessage = "the receiver answered 503" },
			want: map[string]string{"Ready": "True/CallbackFailed", "CallbackFailing": "True/CallbackFailed"},
			text: []string{"answered 503", "spec.callback.url"},
		},
		"a callback with a remedy of its own": {
			edit: func(o *observation) {
				o.stats.Stats.CallbackMessage, o.stats.Stats.CallbackRemedy = "no secret", "store one"
			},
			want: map[string]string{"CallbackFailing": "True/CallbackFailed"},
			text: []string{"no secret", "store one"},
		},
		"features that were removed again": {
			edit: func(o *observation) {
				o.flow.Status, _ = makeStatus(o, plan{}, applied{})
				o.flow.Spec.Keys, o.flow.Spec.Results, o.flow.Spec.Callback.URL = nil, nil, ""
			},
			want: map[string]string{"Ready": "True/Serving", "HasBlockedKeys": "", "CallbackFailing": ""},
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := withFeatures()
			c.edit(o)
			status, _ := makeStatus(o, plan{}, applied{})
			got := map[string]string{}
			for kind := range c.want {
				got[kind] = ""
				if found := meta.FindStatusCondition(status.Conditions, kind); found != nil {
					got[kind] = string(found.Status) + "/" + found.Reason
				}
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			message := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionReady).Message
			for _, part := range c.text {
				if !strings.Contains(message, part) {
					t.Errorf("Ready says %q, without %q", message, part)
				}
			}
		})
	}
}

func TestStatusCountsJobsOnlyIfTheProducerDoes(t *testing.T) {
	o := withFeatures()
	o.stats.Stats.Jobs = &protocolv1.JobCounts{Scheduled: 1, Blocked: 2, Running: 4}
	o.flow.Status, _ = makeStatus(o, plan{}, applied{})
	want := &v1alpha1.JobsStatus{Scheduled: ptr.To[int64](1), Blocked: ptr.To[int64](2), Runnable: ptr.To[int64](0), Running: ptr.To[int64](4)}
	if diff := cmp.Diff(want, o.flow.Status.Jobs); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	o.stats.Stats.Jobs = nil
	if status, _ := makeStatus(o, plan{}, applied{}); status.Jobs != nil {
		t.Errorf("a report without counts gave %+v", status.Jobs)
	}
}

func TestAProducerBelowTheFloorIsLeftRunning(t *testing.T) {
	o := serving()
	o.flow.Spec.Runtime.UpdatePolicy = v1alpha1.UpdateOnNextRollout
	before, err := makePlan(o, Settings{Image: "runtime:0.6"})
	if err != nil {
		t.Fatal(err)
	}
	o.set = before.set
	o.pod.Labels, o.pod.Annotations = o.set.Spec.Template.Labels, o.set.Spec.Template.Annotations
	o.pods = append(o.pods, *o.pod)
	o.stats.Stats.Level = 0
	o.flow.Status, _ = makeStatus(o, before, applied{})
	if ready := meta.FindStatusCondition(o.flow.Status.Conditions, v1alpha1.ConditionReady); ready.Reason != v1alpha1.ReasonProducerOutdated {
		t.Fatalf("Ready is %+v", ready)
	}

	after, err := makePlan(o, Settings{Image: "runtime:0.8"})
	if err != nil {
		t.Fatal(err)
	}
	if how := o.rollout(after.set); how != keep || len(after.replace) > 0 {
		t.Errorf("the rollout is %v, and %d pods are to be deleted", how, len(after.replace))
	}
	if after.configHash != before.configHash {
		t.Error("the producer's document has changed")
	}
}
