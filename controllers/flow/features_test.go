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
)

// withFeatures is a serving flow that uses every feature, with a current producer and worker.
func withFeatures() *observation {
	o := serving()
	o.flow.Spec.Keys = &v1alpha1.KeysSpec{Ordering: v1alpha1.OrderingStrict}
	o.flow.Spec.Results, o.flow.Spec.Callback = &v1alpha1.ResultsSpec{}, v1alpha1.CallbackSpec{URL: "http://shop.test/"}
	s := o.stats.Stats
	s.Jobs, s.Capabilities, s.Workers[0].Capabilities = &protocolv1.JobCounts{}, protocol.AllCapabilities.Names(), protocol.AllCapabilities.Names()
	return o
}

func TestFeatureConditionsNameCauseAndRemedy(t *testing.T) {
	firstRelease := func(o *observation) { o.stats.Stats.Capabilities, o.stats.Stats.Jobs = nil, nil }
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
		"a producer of the first release": {
			edit: firstRelease,
			want: map[string]string{"Ready": "False/ProducerOutdated", "FeaturesSupported": "False/ProducerOutdated", "Stalled": "True/ProducerOutdated"},
			text: []string{"ignores spec.keys, spec.results, spec.callback;", "loses the jobs", "kubectl patch -n shop wpf orders"},
		},
		"a producer of the first release that is being replaced": {
			edit: func(o *observation) { firstRelease(o); o.flow.Spec.Runtime.UpdatePolicy = v1alpha1.UpdateRolling },
			want: map[string]string{"Ready": "False/ProducerOutdated", "Stalled": "", "Reconciling": "True/ProducerOutdated"},
		},
		"a producer that has not loaded its queue": {
			edit: func(o *observation) { firstRelease(o); o.stats.Stats.State = "Loading" },
			want: map[string]string{"Ready": "False/QueueLoading", "FeaturesSupported": "Unknown/ProducerSilent"},
		},
		"a database whose tables could not be extended": {
			edit: func(o *observation) { o.stats.Stats.Capabilities, o.stats.Stats.PodName = nil, "orders-producer-0" },
			want: map[string]string{"Ready": "False/QueueOutdated", "Stalled": "True/QueueOutdated"},
			text: []string{"does not support spec.keys,", "kubectl delete pod -n shop orders-producer-0"},
		},
		"a standby of the first release": {
			edit: func(o *observation) { o.stats.Standbys = []*protocolv1.FlowStats{{PodName: "orders-producer-1"}} },
			want: map[string]string{"Ready": "True/StandbyOutdated", "FeaturesSupported": "False/StandbyOutdated"},
			text: []string{"standby orders-producer-1"},
		},
		"workers of the first release": {
			edit: func(o *observation) {
				o.stats.Stats.Workers = append(o.stats.Stats.Workers, []*protocolv1.BoundWorker{{Pool: "b"}, {Pool: "a"}, {Pool: "b"}}...)
			},
			want: map[string]string{"Ready": "True/WorkersOutdated", "FeaturesSupported": "False/WorkersOutdated"},
			text: []string{"ignores spec.results;", "kubectl patch -n shop wpool a b --type"},
		},
		"workers of the first release that nothing is asked of": {
			edit: func(o *observation) { o.stats.Stats.Workers[0].Capabilities, o.flow.Spec.Results = nil, nil },
			want: map[string]string{"Ready": "True/Serving", "FeaturesSupported": "True/FeaturesSupported"},
		},
		"a producer that ignores suspendDispatch": {
			edit: func(o *observation) { o.flow.Spec.SuspendDispatch = v1alpha1.SwitchEnabled },
			want: map[string]string{"Ready": "False/ProducerOutdated"},
			text: []string{"ignores spec.suspendDispatch;"},
		},
		"a producer that ignores schedules and the default key": {
			edit: func(o *observation) {
				o.flow.Spec.Keys = &v1alpha1.KeysSpec{DefaultKey: v1alpha1.DefaultKeyType}
				o.flow.Spec.Schedules = []v1alpha1.ScheduleSpec{{Name: "sweep", EverySeconds: 20}}
			},
			want: map[string]string{"Ready": "False/ProducerOutdated"},
			text: []string{"ignores spec.keys.defaultKey, spec.schedules;"},
		},
		"a producer that ignores history": {
			edit: func(o *observation) { o.flow.Spec.History.Inputs = v1alpha1.SwitchEnabled },
			want: map[string]string{"Ready": "False/ProducerOutdated"},
			text: []string{"ignores spec.history;"},
		},
		"a producer that honours suspendDispatch": {
			edit: func(o *observation) {
				o.flow.Spec.SuspendDispatch = v1alpha1.SwitchEnabled
				o.stats.Stats.State = "Suspended"
				o.stats.Stats.Capabilities = append(o.stats.Stats.Capabilities, "suspend-dispatch")
			},
			want: map[string]string{"Ready": "True/Suspended", "FeaturesSupported": "True/FeaturesSupported"},
			text: []string{"new jobs are stored"},
		},
		"blocked keys": {
			edit: func(o *observation) { o.stats.Stats.Jobs.BlockedKeys = 2 },
			want: map[string]string{"Ready": "True/KeysBlocked", "HasBlockedKeys": "True/KeysBlocked"},
			text: []string{"2 keys", "workpulling dead-letters list orders", "deadLetterPolicy"},
		},
		"a producer that ignores the newest settings": {
			edit: func(o *observation) {
				o.flow.Spec.Keys.MaxJobs, o.flow.Spec.Redelivery.AfterExpiry = 5, v1alpha1.ExpiryDeadLetter
			},
			want: map[string]string{"Ready": "False/ProducerOutdated"},
			text: []string{"ignores spec.keys.maxJobs, spec.redelivery.afterExpiry;"},
		},
		"a producer that would pause, and would not report used-up workers": {
			edit: func(o *observation) {
				o.flow.Spec.Redelivery.PausePolicy = v1alpha1.PauseNever
				o.pools = []v1alpha1.WorkerPool{{Spec: v1alpha1.WorkerPoolSpec{MaxJobsPerWorker: 1}}}
			},
			want: map[string]string{"Ready": "False/ProducerOutdated"},
			text: []string{"ignores spec.redelivery.pausePolicy, a pool's spec.maxJobsPerWorker;"},
		},
		"a producer that never pauses": {
			edit: func(o *observation) {
				o.flow.Spec.Redelivery.PausePolicy, o.stats.Stats.JudgesWorkers = v1alpha1.PauseNever, true
			},
			want: map[string]string{"FeaturesSupported": "True/FeaturesSupported"},
		},
		"a full key": {
			edit: func(o *observation) {
				o.flow.Spec.Keys.MaxJobs, o.stats.Stats.LimitsKeysAndRetries, o.stats.Stats.Jobs.FullKeys = 5, true, 1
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
				firstRelease(o)
				o.flow.Status, _ = makeStatus(o, plan{}, applied{})
				o.flow.Spec.Keys, o.flow.Spec.Results, o.flow.Spec.Callback.URL = nil, nil, ""
			},
			want: map[string]string{"Ready": "True/Serving", "Stalled": "", "FeaturesSupported": "", "HasBlockedKeys": "", "CallbackFailing": ""},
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
		t.Errorf("a producer of the first release has the counts %+v", status.Jobs)
	}
}
