package source

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/networkpolicy"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

const oldImage, newImage = "runtime:1", "runtime:2"

func planFor(t *testing.T, o *observation, image string) plan {
	t.Helper()
	p, err := makePlan(o, podbuilder.Builder{Image: image}, networkpolicy.Settings{})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// reading is a source at rest that reports a depth of 7, and whose status says so.
func reading(t *testing.T) *observation {
	t.Helper()
	o := &observation{source: builders.Source("inbox", "shop", "orders"), flow: builders.MakeFlow("orders", "shop").Obj()}
	p := planFor(t, o, oldImage)
	o.deployment = p.deployment
	o.pods = []corev1.Pod{{ObjectMeta: *p.deployment.Spec.Template.ObjectMeta.DeepCopy(), Status: corev1.PodStatus{
		Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
	}}}
	o.stats = &protocolv1.FlowStats{Jobs: &protocolv1.JobCounts{}, Sources: []*protocolv1.SourceStatus{
		{Name: "inbox", Reason: runtimeconfig.SourceReading, Depth: ptr.To[int64](7), ConfigHash: p.configHash},
	}}
	o.source.Status, _ = makeStatus(o, p, flowstate.Problem{})
	return o
}

func reports(reason string) func(*observation) {
	return func(o *observation) {
		s := o.stats.Sources[0]
		s.Reason, s.Message, s.Depth = reason, "the source's remedy", nil
	}
}

func crashes(o *observation) {
	o.pods[0].Status = corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{
		Name: runtimeconfig.ContainerSource, State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}},
	}}}
}

func refused(o *observation) {
	o.refusal = flowstate.Problem{Reason: v1alpha1.ReasonTemplateInvalid, Cause: "correct spec.template"}
}

func suspend(o *observation) { o.source.Spec.Suspend = v1alpha1.SwitchEnabled }

func place(o *observation) {
	o.source.Spec.Template = &corev1.PodTemplateSpec{Spec: corev1.PodSpec{PriorityClassName: "high"}}
}

func edits(list ...func(*observation)) func(*observation) {
	return func(o *observation) {
		for _, edit := range list {
			edit(o)
		}
	}
}

// summary lists the conditions that are True among those that say something is wrong, after Ready.
func summary(status v1alpha1.JobSourceStatus) string {
	ready := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionReady)
	parts := []string{string(ready.Status) + "/" + ready.Reason}
	for _, kind := range []string{v1alpha1.ConditionReconciling, v1alpha1.ConditionStalled, v1alpha1.ConditionHasSetAsideMessages, v1alpha1.ConditionReadAheadBlocked} {
		if meta.IsStatusConditionTrue(status.Conditions, kind) {
			parts = append(parts, kind)
		}
	}
	return strings.Join(parts, " ")
}

func TestStatusNamesTheCauseAndNeverInventsADepth(t *testing.T) {
	const remedy = "the source's remedy"
	noReport := func(o *observation) { o.stats = nil }
	for name, c := range map[string]struct {
		edit func(*observation)
		// want is the summary, and text a part of the message of Ready.
		want, text string
		hasDepth   bool
	}{
		"reading": {edit: edits(), want: "True/Reading", hasDepth: true},
		"no flow": {edit: func(o *observation) { o.flow, o.stats = nil, nil }, want: "False/FlowNotFound Reconciling", text: "correct spec.flow"},
		"Memory flow": {
			edit: func(o *observation) { o.flow.Spec.Queue.Type, o.stats.Sources = v1alpha1.QueueMemory, nil },
			want: "False/FlowNotDurable Stalled", text: "Local or PostgreSQL",
		},
		"producer without the document": {edit: func(o *observation) { o.stats.Sources = nil }, want: "False/ConfigurationPending Reconciling"},
		"silent producer":               {edit: noReport, want: "False/ProducerSilent Reconciling", text: "describe -n shop wpf orders"},
		"operator restart":              {edit: edits(noReport, func(o *observation) { o.reconnecting = true }), want: "True/Reading", hasDepth: true},

		"a new flow during an operator restart": {
			edit: func(o *observation) {
				flow := o.flow
				o.flow, o.stats = nil, nil
				o.source.Status, _ = makeStatus(o, planFor(t, o, oldImage), flowstate.Problem{})
				o.flow, o.reconnecting = flow, true
			},
			want: "False/ProducerSilent Reconciling",
		},

		"pod not connected": {edit: reports(runtimeconfig.SourceNotReporting), want: "False/NotReporting Reconciling", text: "deployment/inbox-source"},
		"pod crashes":       {edit: edits(crashes, reports(runtimeconfig.SourceNotReporting)), want: "False/PodsFailing Reconciling", text: "kubectl logs"},
		"new pod refused":   {edit: refused, want: "True/Reading Stalled", hasDepth: true},
		"refusal corrected": {edit: edits(refused, place), want: "True/Reading Reconciling", hasDepth: true},

		"missing Secret":      {edit: reports(runtimeconfig.SourceSecretMissing), want: "False/SecretMissing Reconciling", text: remedy},
		"wrong credentials":   {edit: reports(runtimeconfig.SourceCredentialsRefused), want: "False/CredentialsRefused Reconciling", text: remedy},
		"missing queue":       {edit: reports(runtimeconfig.SourceQueueNotFound), want: "False/QueueNotFound Reconciling", text: remedy},
		"broker away":         {edit: reports(runtimeconfig.SourceBrokerUnreachable), want: "False/BrokerUnreachable Reconciling", text: remedy},
		"groups":              {edit: reports(runtimeconfig.SourceNeedsStrictKeys), want: "False/NeedsStrictOrdering Stalled", text: remedy},
		"an unknown reason":   {edit: reports("not a reason!"), want: "False/Misconfigured Reconciling", text: remedy},
		"flow without space":  {edit: reports(runtimeconfig.SourcePaused), want: "False/ReadingPaused Reconciling", text: remedy},
		"a message set aside": {edit: func(o *observation) { o.stats.Sources[0].SetAside = 1 }, want: "True/Reading HasSetAsideMessages", hasDepth: true},

		"suspension not taken yet": {edit: suspend, want: "True/Reading Reconciling", hasDepth: true},
		"suspended": {
			edit: edits(suspend, reports(runtimeconfig.SourcePaused), func(o *observation) { o.stats.Sources[0].ConfigHash = planFor(t, o, oldImage).configHash }),
			want: "True/Suspended",
		},
		"suspended flow": {
			edit: edits(reports(runtimeconfig.SourcePaused), func(o *observation) { o.flow.Spec.Suspend = v1alpha1.SwitchEnabled }),
			want: "True/Suspended", text: `flow "orders"`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := reading(t)
			c.edit(o)
			status, _ := makeStatus(o, planFor(t, o, oldImage), flowstate.Problem{})
			if got := summary(status); got != c.want {
				t.Errorf("status is %q, want %q", got, c.want)
			}
			if got := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionReady).Message; !strings.Contains(got, c.text) {
				t.Errorf("message is %q, want it to hold %q", got, c.text)
			}
			var depth *int64
			if c.hasDepth {
				depth = ptr.To[int64](7)
			}
			if diff := cmp.Diff(depth, status.Depth); diff != "" {
				t.Errorf("depth (-want +got):\n%s", diff)
			}
		})
	}
}

func TestANewRuntimeFollowsTheUpdatePolicy(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*observation)
		want string
	}{
		"a working pod stays":         {edits(), oldImage},
		"another queue needs no pod":  {func(o *observation) { o.source.Spec.RabbitMQ.Queue = "other" }, oldImage},
		"a suspension needs no pod":   {suspend, oldImage},
		"Rolling":                     {func(o *observation) { o.source.Spec.Runtime.UpdatePolicy = v1alpha1.UpdateRolling }, newImage},
		"another template":            {place, newImage},
		"another Secret":              {func(o *observation) { o.source.Spec.CASecretRef.Name = "ca" }, newImage},
		"a crashing pod is replaced":  {crashes, newImage},
		"a refused pod is replaced":   {refused, newImage},
		"there was no pod to protect": {func(o *observation) { o.deployment.Spec.Replicas = ptr.To[int32](0) }, newImage},
		"new inherited metadata": {func(o *observation) {
			o.inherited = &v1alpha1.ObjectMetadata{Labels: map[string]v1alpha1.LabelValue{"team": "shop"}}
		}, newImage},
		"a restart": {func(o *observation) {
			o.deployment = o.deployment.DeepCopy()
			o.deployment.Spec.Template.Annotations["kubectl.kubernetes.io/restartedAt"] = "now"
		}, newImage},
		"a past restart": {func(o *observation) {
			o.deployment.Spec.Template.Annotations["kubectl.kubernetes.io/restartedAt"] = "then"
			o.pods[0].Annotations["kubectl.kubernetes.io/restartedAt"] = "then"
		}, oldImage},
		"another workload identity": {func(o *observation) {
			o.source.Spec.ServiceAccountMetadata = &v1alpha1.ObjectMetadata{Annotations: map[string]string{"example.test/role": "reader"}}
		}, newImage},
	} {
		o := reading(t)
		c.edit(o)
		if got := planFor(t, o, newImage).deployment.Spec.Template.Spec.Containers[0].Image; got != c.want {
			t.Errorf("%s: the image is %s, want %s", name, got, c.want)
		}
	}
}

func TestADeletedFlowSuspendsItsSource(t *testing.T) {
	o := reading(t)
	o.flow.DeletionTimestamp = ptr.To(metav1.Now())
	if document := documentOf(planFor(t, o, oldImage)); !strings.Contains(document, `"suspended": true`) {
		t.Errorf("the document is %s", document)
	}
}

func TestThePolicyIsWrittenBeforeThePod(t *testing.T) {
	p, err := makePlan(reading(t), podbuilder.Builder{}, networkpolicy.Settings{Enabled: true})
	if _, last := p.objects[len(p.objects)-1].(*appsv1.Deployment); err != nil || !last || len(p.objects) != 4 || len(p.unwanted) > 0 {
		t.Errorf("objects %v, unwanted %v, error %v", p.objects, p.unwanted, err)
	}
}

// documentOf returns the source's document, or "" if the plan leaves it as it is.
func documentOf(p plan) string {
	if document, ok := p.objects[0].(*corev1.ConfigMap); ok {
		return document.Data["config.json"]
	}
	return ""
}

func TestAPodThatWouldIgnoreASettingIsReplacedFirst(t *testing.T) {
	o := reading(t)
	o.source.Spec.DefaultContentType = "text/plain"
	check := func(when, image string, writes bool) {
		p := planFor(t, o, newImage)
		if got := p.deployment.Spec.Template.Spec.Containers[0].Image; got != image || (documentOf(p) != "") != writes {
			t.Errorf("%s: the image is %s, and the document %q", when, got, documentOf(p))
		}
	}
	check("a pod that knows it", oldImage, true)
	delete(o.pods[0].Annotations, runtimeconfig.AnnotationSourceVersion)
	delete(o.deployment.Spec.Template.Annotations, runtimeconfig.AnnotationSourceVersion)
	check("a released pod", newImage, false)
	o.source.Spec.DefaultContentType = ""
	check("a released pod, which would skip repeated ids", newImage, false)
	o.source.Spec.RabbitMQ.RepeatedIDs = v1alpha1.RepeatedIDsSkip
	check("a released pod without the setting", oldImage, true)
}

func TestProblemsKeepTheirPartsAcrossAnOperatorRestart(t *testing.T) {
	o := reading(t)
	report := o.stats.Sources[0]
	report.Reason = runtimeconfig.SourceQueueNotFound
	report.Cause = "a; b"
	report.Remedy = "c; d"
	report.UnappliedCause = "e"
	report.UnappliedRemedy = "f"
	want := []flowstate.Problem{flowstate.New(v1alpha1.ReasonQueueNotFound, "a; b", "c; d"), flowstate.SettingNotApplied(report)}
	for range 2 {
		o.source.Status, _ = makeStatus(o, planFor(t, o, oldImage), flowstate.Problem{})
		if diff := cmp.Diff(want, flowstate.OfStatus(o.source.Status.Problems)); diff != "" {
			t.Errorf("reconnecting %v (-want +got):\n%s", o.reconnecting, diff)
		}
		o.stats = nil
		o.reconnecting = true
	}
}

func TestTheUsedConsumerOutlastsPodAndReport(t *testing.T) {
	o := reading(t)
	o.stats.Sources[0].Consumer = &protocolv1.SourceConsumer{Name: "ORDERS/mail"}
	for range 2 {
		p := planFor(t, o, oldImage)
		o.source.Status, _ = makeStatus(o, p, flowstate.Problem{})
		if o.source.Status.Consumer != "ORDERS/mail" || !strings.Contains(documentOf(p), "ORDERS/mail") {
			t.Errorf("the status has %q, and the document is %s", o.source.Status.Consumer, documentOf(p))
		}
		o.stats, o.pods = nil, nil
	}
}

func TestEveryEditTakesEffectOrIsReported(t *testing.T) {
	for want, report := range map[string]*protocolv1.SourceStatus{
		"SettingsApplied True/Reading":                  {Jobs: &protocolv1.SourceJobs{MaxJobs: 50}},
		"SettingsApplied True/Reading ReadAheadBlocked": {Jobs: &protocolv1.SourceJobs{MaxJobs: 50, DeadLetters: 50}},
		"ConfigurationPending True/Reading Reconciling": {Jobs: &protocolv1.SourceJobs{}},
		"SettingNotApplied True/Reading":                {Jobs: &protocolv1.SourceJobs{MaxJobs: 50}, UnappliedCause: "other subjects"},
	} {
		o := reading(t)
		o.source.Spec.ReadAhead.MaxJobs = 50
		o.stats.Sources[0].Jobs, o.stats.Sources[0].UnappliedCause = report.Jobs, report.UnappliedCause
		status, _ := makeStatus(o, planFor(t, o, oldImage), flowstate.Problem{})
		if got := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionSettingsApplied).Reason + " " + summary(status); got != want {
			t.Errorf("status is %q, want %q", got, want)
		}
	}
}

func TestMinJobsIsPendingUntilTheProducerHasIt(t *testing.T) {
	for want, jobs := range map[string]*protocolv1.SourceJobs{
		v1alpha1.ReasonSettingsApplied:      {MinJobs: new(int64(50))},
		v1alpha1.ReasonConfigurationPending: {MinJobs: new(int64(0))},
	} {
		o := reading(t)
		o.source.Spec.ReadAhead.MinJobs = 50
		o.stats.Sources[0].Jobs = jobs
		status, _ := makeStatus(o, planFor(t, o, oldImage), flowstate.Problem{})
		if got := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionSettingsApplied).Reason; got != want {
			t.Errorf("the reason is %s, want %s", got, want)
		}
	}
}
