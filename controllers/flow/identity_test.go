package flow

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

func claimOf(queueID string) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{
		UID: "c2", Annotations: map[string]string{v1alpha1.AnnotationQueueID: queueID},
		Spec:   corev1.PersistentVolumeClaimSpec{VolumeName: "pv-2"},
		Status: corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimBound},
	}
}

func mustPlan(t *testing.T, o *observation) plan {
	t.Helper()
	p, err := makePlan(o, Settings{Image: "rt:1"})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestPlanChoosesTheQueue(t *testing.T) {
	discarded := claimOf("old")
	discarded.DeletionTimestamp = &now
	type result struct {
		ID       string
		Replicas int32
	}
	for name, tc := range map[string]struct {
		id, volume string
		status     *v1alpha1.QueueStatus
		claim      *corev1.PersistentVolumeClaim
		want       result
	}{
		"new":                        {want: result{"uid", 1}},
		"retained volume":            {claim: claimOf("old"), want: result{"old", 1}},
		"discarded volume":           {claim: discarded, want: result{"uid", 1}},
		"the annotation wins":        {id: "mine", claim: claimOf("old"), want: result{"mine", 1}},
		"replaced in place":          {status: &v1alpha1.QueueStatus{ID: "old"}, want: result{"old", 1}},
		"restored from a snapshot":   {id: "old", volume: "c1/pv-1", claim: claimOf("old"), want: result{"old", 1}},
		"restored before its volume": {id: "old", volume: "c1/pv-1", want: result{"old", 0}},
		"restored on another volume": {id: "old", volume: "c1/pv-1", claim: claimOf(""), want: result{"old", 0}},
	} {
		t.Run(name, func(t *testing.T) {
			flow := builders.MakeFlow("orders", "shop").UID("uid").Obj()
			flow.Annotations, flow.Status.Queue = map[string]string{v1alpha1.AnnotationQueueID: tc.id, AnnotationVolume: tc.volume}, tc.status
			p := mustPlan(t, &observation{flow: flow, claim: tc.claim})
			if diff := cmp.Diff(tc.want, result{p.annotations[v1alpha1.AnnotationQueueID], *p.set.Spec.Replicas}); diff != "" {
				t.Errorf("plan (-want +got):\n%s", diff)
			}
			// An upgrade must leave the document of a flow with its own queue unchanged.
			document := p.objects[0].(*corev1.ConfigMap).Data["config.json"]
			if strings.Contains(document, `"queueID": "`+tc.want.ID) != (tc.want.ID != "uid") {
				t.Errorf("document %s", document)
			}
		})
	}
}

func TestPlanDeletesOnlyTheVolumeThatThePolicyGivesUp(t *testing.T) {
	for name, tc := range map[string]struct {
		policy          v1alpha1.DeletionPolicy
		orphaning       bool
		stats           *protocolv1.FlowStats
		release, remove bool
	}{
		"drained":                {stats: &protocolv1.FlowStats{State: "Draining"}, release: true, remove: true},
		"draining":               {stats: &protocolv1.FlowStats{State: "Draining", InFlight: 1}},
		"halted before the load": {stats: &protocolv1.FlowStats{State: "Failed"}},
		"another queue is empty": {stats: &protocolv1.FlowStats{State: "Draining", QueueId: "another"}},
		"Discard":                {policy: v1alpha1.DeletionDiscard, release: true, remove: true},
		"Discard, orphaning":     {policy: v1alpha1.DeletionDiscard, orphaning: true, release: true},
		"Discard, foreign":       {policy: v1alpha1.DeletionDiscard, stats: &protocolv1.FlowStats{QueueCode: runtimeconfig.QueueForeign}, release: true},
		"Retain":                 {policy: v1alpha1.DeletionRetain, release: true},
	} {
		t.Run(name, func(t *testing.T) {
			o := deleted(func(f *v1alpha1.WorkPullingFlow) { f.Spec.DeletionPolicy = tc.policy })
			o.claim, o.orphaning = claimOf("flow-uid"), tc.orphaning
			o.claim.OwnerReferences = metadata(o.flow, "").OwnerReferences
			if tc.stats != nil {
				tc.stats.ConfigHash = mustPlan(t, o).configHash
				o.reporting(tc.stats)
			}
			p := mustPlan(t, o)
			if p.ending.release != tc.release || p.deleteClaim != tc.remove || len(p.claim.OwnerReferences) > 0 {
				t.Errorf("ending %+v, deletes the claim: %t, its owners: %v", p.ending, p.deleteClaim, p.claim.OwnerReferences)
			}
		})
	}
}

func TestConditionsNameCauseAndRemedy(t *testing.T) {
	type report = protocolv1.FlowStats
	stranded := func(id string) []*protocolv1.StrandedQueue {
		return []*protocolv1.StrandedQueue{{QueueId: id, Jobs: 20}}
	}
	const adopt = "kubectl annotate -n shop wpf orders --overwrite workpulling.dev/queue-id="
	for name, tc := range map[string]struct {
		edit              func(*report)
		ready, kind, text string
	}{
		"stranded": {func(s *report) { s.StrandedQueues = stranded("old") }, "True/JobsStranded", "HasStrandedJobs", adopt + "old"},
		"an id that needs quotes": {
			func(s *report) { s.StrandedQueues = stranded("it's $x") }, "True/JobsStranded", "HasStrandedJobs", adopt + `'it'\''s $x'`,
		},
		"foreign": {
			func(s *report) { s.QueueCode, s.FailureStage, s.StrandedQueues = "foreign", "Load", stranded("old") },
			"False/QueueForeign", "QueueAvailable", adopt + "old",
		},
		"restored without data": {func(s *report) { s.QueueId, s.Epoch = "restored", 1 }, "True/QueueStartedEmpty", "QueueAvailable", "created empty"},
		"stalled":               {func(s *report) { s.StallMessage = "no database" }, "True/JobsStalled", "DeliveryStalled", "no database"},
		"regressed": {
			func(s *report) { s.State, s.FailureStage, s.FailureCode = "Failed", "Load", "regressed" },
			"False/QueueRegressed", "DeliveryFailed", `"recoverNonce": 1`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := serving()
			o.flow.Spec.Queue.Type, o.flow.Annotations = v1alpha1.QueueLocal, map[string]string{v1alpha1.AnnotationQueueID: "restored"}
			tc.edit(o.stats.Stats)
			o.flow.Status, _ = makeStatus(o, plan{}, applied{})
			if c := meta.FindStatusCondition(o.flow.Status.Conditions, "Ready"); string(c.Status)+"/"+c.Reason != tc.ready {
				t.Errorf("got %+v, want %s", c, tc.ready)
			}
			if c := meta.FindStatusCondition(o.flow.Status.Conditions, tc.kind); !strings.Contains(c.Message, tc.text) {
				t.Errorf("got %+v, want a message with %q", c, tc.text)
			}
			if code := o.stats.Stats.FailureCode; code != "" && halted(o.flow).Code != code {
				t.Errorf("the next producer is told %+v", halted(o.flow))
			}
		})
	}
}

func TestStatusKeepsTheWatermark(t *testing.T) {
	type report = protocolv1.FlowStats
	for name, tc := range map[string]struct {
		edit func(*report)
		want string
	}{
		"alone it causes no write": {func(s *report) { s.Watermark = "new" }, "old"},
		"with another change":      {func(s *report) { s.Watermark, s.BacklogJobs = "new", 1 }, "new"},
		"a report without one":     {func(s *report) { s.Watermark, s.Epoch = "", 5 }, "old"},
		"a failed flow":            {func(s *report) { s.Watermark, s.State, s.Epoch = "new", "Failed", 2 }, "old"},
		"another queue":            {func(s *report) { s.Watermark, s.QueueId = "", "another" }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			o := serving()
			o.stats.Stats.Watermark = "old"
			o.flow.Status, _ = makeStatus(o, plan{}, applied{})
			tc.edit(o.stats.Stats)
			if status, _ := makeStatus(o, plan{}, applied{}); status.Queue.Watermark != tc.want {
				t.Errorf("watermark %q, want %q", status.Queue.Watermark, tc.want)
			}
		})
	}
}

// The format matters only for a rollback, whose procedure reads it from status.queue.
func TestARaisedFormatIsInNoMessage(t *testing.T) {
	o := serving()
	o.stats.Stats.QueueFormat = 4
	status, _ := makeStatus(o, plan{}, applied{})
	if status.Queue.FormatVersion != 4 {
		t.Errorf("status.queue is %+v", status.Queue)
	}
	for _, c := range status.Conditions {
		if strings.Contains(c.Message, "format") {
			t.Errorf("%s: %s", c.Type, c.Message)
		}
	}
}
