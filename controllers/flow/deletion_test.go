package flow

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/waits"
	"github.com/workpulling/workpulling/test/builders"
)

var now = metav1.NewTime(time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC))

// deleted is a flow that is being deleted and has stored jobs before.
func deleted(change func(*v1alpha1.WorkPullingFlow)) *observation {
	flow := builders.MakeFlow("orders", "shop").UID("flow-uid").DeletedAt(now).Finalizers(v1alpha1.FinalizerFlow).Obj()
	flow.Status.Queue = &v1alpha1.QueueStatus{Epoch: 1}
	if change != nil {
		change(flow)
	}
	return &observation{flow: flow, namespace: &metav1.PartialObjectMetadata{}}
}

func (o *observation) reporting(stats *protocolv1.FlowStats) *observation {
	o.stats = flowstats.Snapshot{Stats: stats, Connected: true}
	return o
}

func TestEnding(t *testing.T) {
	const closed = "hash-of-the-closed-intake"
	empty := func() *protocolv1.FlowStats { return &protocolv1.FlowStats{State: "Draining", ConfigHash: closed} }
	policy := func(p v1alpha1.DeletionPolicy) func(*v1alpha1.WorkPullingFlow) {
		return func(f *v1alpha1.WorkPullingFlow) { f.Spec.DeletionPolicy = p }
	}
	terminating := deleted(nil)
	terminating.namespace.DeletionTimestamp = &now
	fresh := func(f *v1alpha1.WorkPullingFlow) { f.Status.Queue = nil }
	started := deleted(fresh)
	started.pod = &corev1.Pod{Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{
		Name: runtimeconfig.ContainerGateway, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
	}}}}
	bound := deleted(fresh)
	bound.claim = &corev1.PersistentVolumeClaim{Status: corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimBound}}

	cases := map[string]struct {
		o           *observation
		wantRelease bool
		wantText    string
	}{
		"empty and closed":             {o: deleted(nil).reporting(empty()), wantRelease: true},
		"empty, intake not closed yet": {o: deleted(nil).reporting(&protocolv1.FlowStats{State: "Running", ConfigHash: "older"}), wantText: "close its intake"},
		"empty, while it loads":        {o: deleted(nil).reporting(&protocolv1.FlowStats{State: "Loading", ConfigHash: closed}), wantText: "not loaded"},
		"jobs left": {
			o:        deleted(nil).reporting(&protocolv1.FlowStats{State: "Draining", ConfigHash: closed, BacklogJobs: 2, InFlight: 1}),
			wantText: "3 jobs are not confirmed, and no worker is bound",
		},
		"dead letters left, and no pool": {
			o:        deleted(nil).reporting(&protocolv1.FlowStats{State: "Draining", ConfigHash: closed, DeadLetters: 4}),
			wantText: "4 dead letters wait; list dead letters with `workpulling dead-letters list orders -n shop` and drop each, or add a pool and redrive them, or keep the queue for a new flow of this name with `kubectl patch",
		},
		"jobs in good hands": {
			o: deleted(nil).reporting(&protocolv1.FlowStats{
				State: "Draining", ConfigHash: closed, BacklogJobs: 45, InFlight: 1, Workers: []*protocolv1.BoundWorker{{PodUid: "w"}},
			}),
			wantText: "46 jobs are not confirmed; wait until the workers have done them, or keep the queue for a new flow of this name with `kubectl patch",
		},
		"jobs and dead letters": {
			o:        deleted(nil).reporting(&protocolv1.FlowStats{State: "Draining", ConfigHash: closed, InFlight: 1, DeadLetters: 2}),
			wantText: "1 job is not confirmed and 2 dead letters wait; wait until the workers have done the jobs, and re-drive or drop each dead letter, or keep",
		},
		"scheduled jobs and a pool that sleeps": {
			o: deleted(nil).reporting(&protocolv1.FlowStats{
				State: "Draining", BacklogJobs: 3, Jobs: &protocolv1.JobCounts{Scheduled: 3, Waits: []int64{waits.StartTime: 3}},
			}),
			wantText: "3 jobs are not confirmed (3 scheduled for later, 0 blocked by keys or limits); wait until they are due, run them now with `workpulling jobs retry orders ID -n shop`, or cancel them with `workpulling jobs cancel orders ID -n shop`",
		},
		"jobs without a due time": {
			o: deleted(nil).reporting(&protocolv1.FlowStats{
				State: "Draining", BacklogJobs: 3, StallMessage: "too large",
				Jobs: &protocolv1.JobCounts{Scheduled: 3, Waits: []int64{waits.Oversize: 3}},
			}),
			wantText: "too large; repair the workers",
		},
		"limited jobs": {
			o: deleted(nil).reporting(&protocolv1.FlowStats{
				State: "Draining", BacklogJobs: 3, Jobs: &protocolv1.JobCounts{Blocked: 3, Waits: []int64{waits.KeyBusy: 3}},
			}),
			wantText: "3 blocked by keys or limits); wait, relax spec.keys or spec.limits",
		},
		"jobs behind a dead letter": {
			o: deleted(nil).reporting(&protocolv1.FlowStats{
				State: "Draining", BacklogJobs: 3, DeadLetters: 1, Jobs: &protocolv1.JobCounts{Blocked: 3, BlockedKeys: 1},
			}),
			wantText: "re-drive or drop the dead letters that block their keys",
		},
		"callbacks under way": {
			o:        deleted(nil).reporting(&protocolv1.FlowStats{State: "Draining", ConfigHash: closed, PendingCallbacks: 2}),
			wantText: "2 callbacks are not delivered; wait until the receiver has accepted them",
		},
		"callbacks that fail": {
			o:        deleted(nil).reporting(&protocolv1.FlowStats{State: "Draining", ConfigHash: closed, PendingCallbacks: 2, CallbackMessage: "503"}),
			wantText: "2 callbacks are not delivered; 503; repair the receiver, or remove spec.callback",
		},
		"suspended with jobs": {
			o: deleted(func(f *v1alpha1.WorkPullingFlow) { f.Spec.Suspend = v1alpha1.SwitchEnabled }).
				reporting(&protocolv1.FlowStats{State: "Suspended", ConfigHash: closed, BacklogJobs: 1}),
			wantText: "set spec.suspend to Disabled",
		},
		"a suspended task with jobs": {
			o: deleted(nil).reporting(&protocolv1.FlowStats{State: "Draining", ConfigHash: closed, BacklogJobs: 1, LimitedTasks: []*protocolv1.LimitedTask{
				{Name: "idle", Suspended: true}, {Name: "mail", Suspended: true, Waits: []int64{waits.TaskSuspended: 1}},
			}}),
			wantText: "task \"mail\" is suspended; resume it with `workpulling resume orders --task 'mail' -n shop`",
		},
		"a suspended task without jobs": {
			o: deleted(nil).reporting(&protocolv1.FlowStats{
				State: "Draining", ConfigHash: closed, LimitedTasks: []*protocolv1.LimitedTask{{Name: "mail", Suspended: true}},
			}),
			wantRelease: true,
		},
		"a limited task": {
			o: deleted(nil).reporting(&protocolv1.FlowStats{
				State: "Draining", ConfigHash: closed, BacklogJobs: 1, Jobs: &protocolv1.JobCounts{Blocked: 1, Waits: []int64{waits.TaskRate: 1}},
			}),
			wantText: "relax the limits of their tasks",
		},
		"another flow's queue": {
			o:        deleted(nil).reporting(&protocolv1.FlowStats{QueueCode: runtimeconfig.QueueForeign}),
			wantText: "leave that queue untouched",
		},
		"producer silent":         {o: deleted(nil), wantText: "does not report"},
		"discard":                 {o: deleted(policy(v1alpha1.DeletionDiscard)), wantRelease: true},
		"namespace goes":          {o: terminating, wantRelease: true},
		"never stored":            {o: deleted(fresh), wantRelease: true},
		"a producer has run":      {o: started, wantText: "does not report"},
		"a volume was bound":      {o: bound, wantText: "does not report"},
		"refuse, empty":           {o: deleted(policy(v1alpha1.DeletionRefuse)).reporting(empty()), wantRelease: true},
		"refuse, with a job left": {o: deleted(policy(v1alpha1.DeletionRefuse)).reporting(&protocolv1.FlowStats{State: "Running", InFlight: 1}), wantText: "1 job"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			got := endingOf(tc.o, closed)
			if got.release != tc.wantRelease || !strings.Contains(got.wait.Message(), tc.wantText) {
				t.Errorf("got %+v, want release %v and a text with %q", got, tc.wantRelease, tc.wantText)
			}
			if !got.release && !strings.Contains(got.wait.Message(), "Discard") && !strings.Contains(got.wait.Message(), "intake") {
				t.Errorf("the text %q does not tell what a person can do", got.wait.Message())
			}
		})
	}
}

func TestIntake(t *testing.T) {
	refusing := func() *observation {
		return deleted(func(f *v1alpha1.WorkPullingFlow) { f.Spec.DeletionPolicy = v1alpha1.DeletionRefuse })
	}
	cases := map[string]struct {
		o    *observation
		want runtimeconfig.Intake
	}{
		"alive":            {&observation{flow: builders.MakeFlow("orders", "shop").Obj()}, runtimeconfig.IntakeOpen},
		"suspended":        {&observation{flow: builders.MakeFlow("orders", "shop").Suspended().Obj()}, runtimeconfig.IntakeSuspended},
		"drain":            {deleted(nil), runtimeconfig.IntakeDraining},
		"refuse":           {refusing(), runtimeconfig.IntakeOpen},
		"refuse with jobs": {refusing().reporting(&protocolv1.FlowStats{BacklogJobs: 1}), runtimeconfig.IntakeOpen},
		"refuse, empty":    {refusing().reporting(&protocolv1.FlowStats{}), runtimeconfig.IntakeDraining},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			if got := intakeOf(tc.o); got != tc.want {
				t.Errorf("intake %s, want %s", got, tc.want)
			}
		})
	}
}

func TestVolume(t *testing.T) {
	claim := func(uid, volume string, phase corev1.PersistentVolumeClaimPhase) *corev1.PersistentVolumeClaim {
		c := &corev1.PersistentVolumeClaim{Spec: corev1.PersistentVolumeClaimSpec{VolumeName: volume}, Status: corev1.PersistentVolumeClaimStatus{Phase: phase}}
		c.UID, c.Name = types.UID(uid), "workpulling-data-orders-producer-0"
		return c
	}
	going := claim("c1", "pv-1", corev1.ClaimBound)
	going.DeletionTimestamp = &now
	cases := map[string]struct {
		recorded    string
		claim       *corev1.PersistentVolumeClaim
		wantRecord  string
		wantHold    bool
		wantMissing string
	}{
		"none yet":                     {},
		"pending":                      {claim: claim("c1", "", corev1.ClaimPending)},
		"bound":                        {claim: claim("c1", "pv-1", corev1.ClaimBound), wantRecord: "c1/pv-1"},
		"still the same":               {recorded: "c1/pv-1", claim: claim("c1", "pv-1", corev1.ClaimBound), wantRecord: "c1/pv-1"},
		"deleted":                      {recorded: "c1/pv-1", wantRecord: "c1/pv-1", wantHold: true, wantMissing: "was deleted"},
		"being deleted":                {recorded: "c1/pv-1", claim: going, wantRecord: "c1/pv-1", wantMissing: "is being deleted"},
		"replaced by an empty one":     {recorded: "c1/pv-1", claim: claim("c2", "pv-2", corev1.ClaimBound), wantRecord: "c1/pv-1", wantHold: true, wantMissing: "is a new one"},
		"a new claim of the same disk": {recorded: "c1/pv-1", claim: claim("c2", "pv-1", corev1.ClaimBound), wantRecord: "c2/pv-1"},
		"lost":                         {recorded: "c1/pv-1", claim: claim("c1", "pv-1", corev1.ClaimLost), wantRecord: "c1/pv-1", wantMissing: "is lost"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			flow := builders.MakeFlow("orders", "shop").Obj()
			if tc.recorded != "" {
				flow.Annotations = map[string]string{AnnotationVolume: tc.recorded}
			}
			got := volumeOf(flow, tc.claim)
			if got.record != tc.wantRecord || got.hold != tc.wantHold || (tc.wantMissing == "") != (!got.missing.Found()) || !strings.Contains(got.missing.Message(), tc.wantMissing) {
				t.Errorf("got %+v", got)
			}
		})
	}
}

func TestPlanHoldsTheProducer(t *testing.T) {
	flow := builders.MakeFlow("orders", "shop").Obj()
	flow.Annotations = map[string]string{AnnotationVolume: "c1/pv-1"}
	p, err := makePlan(&observation{flow: flow}, Settings{Image: "rt:1"})
	if err != nil {
		t.Fatal(err)
	}
	if got := ptr.Deref(p.set.Spec.Replicas, 1); got != 0 {
		t.Errorf("%d producers would start on another volume", got)
	}
}

func TestADeletionNamesWhatKeepsWorkersAway(t *testing.T) {
	o := serving()
	missing := flowstate.New(v1alpha1.ReasonServiceAccountNotFound, "no account", "create it")
	o.pools = []v1alpha1.WorkerPool{{Status: v1alpha1.WorkerPoolStatus{Problems: []v1alpha1.Problem{missing.ToAPI()}}}}
	o.pools[0].Name, o.stats.Stats = "packers", &protocolv1.FlowStats{BacklogJobs: 1}
	want := stuck("1 job is not confirmed, and no worker is bound: pool packers: no account", "create it")
	if diff := cmp.Diff(want, o.whatIsHeld()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestADeletionNamesAHeldStep(t *testing.T) {
	reasons := waits.Counts{waits.Batch: 2}
	o := deleted(nil).reporting(&protocolv1.FlowStats{
		State: "Draining", BacklogJobs: 2, Jobs: &protocolv1.JobCounts{Scheduled: 2, Waits: reasons[:]},
		HeldSteps: 2, HeldStep: &protocolv1.HeldStep{Batch: "ann|may", LostMember: "b", LostState: "cancelled"},
	})
	got := o.whatIsHeld().Message()
	for _, want := range []string{
		`the final step "|then|ann|may" is held, because job "b" was cancelled, and 1 other final step is held`,
		"`workpulling jobs cancel orders '|then|ann|may' -n shop`",
		"`workpulling jobs list orders --state held -n shop`",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("whatIsHeld() = %q, which lacks %q", got, want)
		}
	}
}

func TestDeadLettersCanBeRedrivenWhileThereIsAPool(t *testing.T) {
	o := deleted(nil).reporting(&protocolv1.FlowStats{State: "Draining", DeadLetters: 4})
	o.pools = make([]v1alpha1.WorkerPool, 1)
	const want = "4 dead letters wait; list dead letters with `workpulling dead-letters list orders -n shop` and redrive or drop each"
	if got := o.whatIsHeld().Message(); got != want {
		t.Errorf("whatIsHeld() = %q, want %q", got, want)
	}
}
