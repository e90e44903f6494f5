package client

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/redact"
)

// healthy returns a ready flow with one ready worker, as the API server and the producer show it.
func healthy() observation {
	flow, pool := &v1alpha1.WorkPullingFlow{}, &v1alpha1.WorkerPool{}
	flow.Status.Conditions, flow.Status.Workers = readiness(metav1.ConditionTrue, v1alpha1.ReasonServing, ""), ptr.To[int32](1)
	flow.Name = "f"
	pool.Name, pool.Spec.Replicas, pool.Status.Ready = "p", ptr.To[int32](1), ptr.To[int32](1)
	return observation{
		namespace: "shop", name: "f", flow: flow, pools: []*v1alpha1.WorkerPool{pool},
		report: &report{State: "Running", Counts: &Counts{}, Workers: []Worker{{Name: "p-1"}}},
	}
}

func readiness(status metav1.ConditionStatus, reason, message string) []metav1.Condition {
	return []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: status, Reason: reason, Message: message}}
}

// failPool makes the pool one worker short, because of a problem.
func (o *observation) failPool(ready int32, reason, cause, remedy string) {
	p := flowstate.New(reason, cause, remedy)
	o.pools[0].Spec.Replicas = ptr.To(ready + 1)
	o.pools[0].Status.Ready, o.pools[0].Status.Conditions = &ready, readiness(metav1.ConditionFalse, reason, p.Message())
	o.pools[0].Status.Problems = []v1alpha1.Problem{p.ToAPI()}
}

// reports gives the producer's answer the problems of a report.
func (o *observation) reports(s *protocolv1.FlowStats) {
	s.State = o.report.State
	s.QueueAvailable = s.QueueMessage == ""
	o.report.Problems = flowstate.FlowOf(o.namespace, o.flow).Problems(s)
}

// record gives the flow a condition and its entry in status.problems.
func (o *observation) record(kind string, status metav1.ConditionStatus, p flowstate.Problem) {
	meta.SetStatusCondition(&o.flow.Status.Conditions, metav1.Condition{Type: kind, Status: status, Reason: p.Reason, Message: p.Message()})
	o.flow.Status.Problems = append(o.flow.Status.Problems, p.ToAPI())
}

func (o *observation) deleteFlow(finalizer string) {
	o.flow.DeletionTimestamp, o.flow.Finalizers, o.pools, o.report.Workers = &metav1.Time{}, []string{finalizer}, nil, nil
}

// addSource gives the flow the source "in" with one condition.
func (o *observation) addSource(kind string, status metav1.ConditionStatus, reason string) {
	source := &v1alpha1.JobSource{Name: "in"}
	source.Status.Conditions = []metav1.Condition{{Type: kind, Status: status, Reason: reason, Message: "cause"}}
	p := flowstate.New(reason, "cause", "")
	if kind != v1alpha1.ConditionReady {
		p = p.AsWarning()
	}
	source.Status.Problems = []v1alpha1.Problem{p.ToAPI()}
	o.sources = append(o.sources, source)
}

func (o *observation) scaleToZero() {
	o.pools[0].Spec.Replicas, o.pools[0].Status.Ready, o.report.Workers = ptr.To[int32](0), nil, nil
}

func (o *observation) sleep() {
	o.scaleToZero()
	o.pools[0].Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionScalingActive, Status: metav1.ConditionTrue}}
}

// The cases named *.yaml are the samples of mistakes, which the end-to-end tests apply to a cluster.
var diagnoses = map[string]struct {
	change func(*observation)
	want   string
}{
	"invalid-pool.yaml": {
		func(o *observation) { o.pools, o.report.Workers = nil, nil },
		"Warning NoPool: No pool pulls from the flow; create a WorkerPool with f in spec.flows.",
	},
	"a source that fails, in the list of all flows": {
		func(o *observation) {
			o.report = nil
			o.addSource(v1alpha1.ConditionReady, metav1.ConditionFalse, v1alpha1.ReasonBrokerUnreachable)
		},
		"Error BrokerUnreachable: Source in does not read: cause; see `kubectl describe jobsource in -n shop`.",
	},
	"a source with messages set aside, which the producer does not list": {
		func(o *observation) {
			o.addSource(v1alpha1.ConditionHasSetAsideMessages, metav1.ConditionTrue, v1alpha1.ReasonMessagesSetAside)
		},
		"Warning MessagesSetAside: Source in needs attention: cause; see `kubectl describe jobsource in -n shop`.",
	},
	"a source that reads, and waits for a restart": {
		func(o *observation) {
			o.report.Sources = []Source{{Name: "in", State: "Reading"}}
			o.addSource(v1alpha1.ConditionSettingsApplied, metav1.ConditionFalse, v1alpha1.ReasonSettingNotApplied)
		},
		"Warning SettingNotApplied: Source in needs attention: cause; see `kubectl describe jobsource in -n shop`.",
	},
	"a source that has recovered, and one that starts, beside a missing pool": {
		func(o *observation) {
			o.pools, o.report.Workers, o.report.Sources = nil, nil, []Source{{Name: "in", State: "Reading"}}
			o.addSource(v1alpha1.ConditionReady, metav1.ConditionFalse, v1alpha1.ReasonBrokerUnreachable)
			o.addSource(v1alpha1.ConditionReady, metav1.ConditionFalse, v1alpha1.ReasonPodStarting)
			o.sources[1].Name = "new"
		},
		"Warning NoPool: No pool pulls from the flow; create a WorkerPool with f in spec.flows.",
	},
	"a pool without nodes beside a sleeping one": {
		func(o *observation) {
			o.sleep()
			o.pools = append(o.pools, o.pools[0].DeepCopy())
			o.failPool(0, v1alpha1.ReasonUnschedulable, "no node fits", "add one")
		},
		"Warning Unschedulable: Pool p is short of workers: no node fits; add one.",
	},
	"a broken worker, which its pool names with the node": {
		func(o *observation) {
			o.report.Problems = []flowstate.Problem{flowstate.BrokenWorker("p-1", "500", 1, "wait")}
			p := flowstate.BrokenWorker("p-1 on node n", "500", 1, "repair the node")
			o.pools[0].Status.Problems = []v1alpha1.Problem{p.ToAPI()}
			o.pools[0].Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionWorkersDisrupted, Reason: p.Reason, Message: p.Message()}}
		},
		"Warning WorkerBroken: Pool p needs attention: worker p-1 on node n is broken: it fails jobs that its peers finish, " +
			"so it gets only trial jobs (last failure: 500); repair the node.",
	},
	"a failing job after a node drain": {
		func(o *observation) {
			o.report.Problems = []flowstate.Problem{flowstate.New(v1alpha1.ReasonJobFailing, "a job fails", "cancel it").AsWarning()}
			p := flowstate.New(v1alpha1.ReasonPodEvicted, "a pod was evicted", "wait").AsWarning()
			o.pools[0].Status.Problems = []v1alpha1.Problem{p.ToAPI()}
			o.pools[0].Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionWorkersDisrupted, Reason: p.Reason, Message: p.Message()}}
		},
		"Warning JobFailing: A job fails; cancel it. Also PodEvicted.",
	},
	"a successor that is broken too": {
		func(o *observation) {
			o.report.Problems = []flowstate.Problem{flowstate.BrokenWorker("p-2", "500", 1, "wait")}
			p := flowstate.BrokenWorkerReplaced("p-1", "500")
			o.pools[0].Status.Problems = []v1alpha1.Problem{p.ToAPI()}
			o.pools[0].Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionWorkersDisrupted, Reason: p.Reason, Message: p.Message()}}
		},
		"Warning WorkerBroken: Worker p-2 is broken: it fails jobs that its peers finish, so it gets only trial jobs (last failure: 500); wait.",
	},
	"unknown-flow.yaml": {
		func(o *observation) { o.flow, o.report, o.others = nil, nil, []string{"g"} },
		"Error FlowNotFound: There is no flow f in namespace shop, although pool p pulls from it; create it, or correct the pool's spec.flows (flows here: g).",
	},
	"image.yaml": {
		func(o *observation) {
			o.failPool(0, v1alpha1.ReasonImagePullFailed, "no such\n image.", "check the name")
		},
		"Error ImagePullFailed: Pool p has no ready worker: no such image; check the name.",
	},
	"not-listening.yaml": {
		func(o *observation) {
			o.failPool(0, v1alpha1.ReasonHandlerNotListening, "no answer", "correct spec.handler")
		},
		"Error HandlerNotListening: Pool p has no ready worker: no answer; correct spec.handler.",
	},
	"failing-handler.yaml": {
		func(o *observation) {
			o.failPool(1, v1alpha1.ReasonRevisionPaused, "every job fails", "fix the handler")
			o.reports(&protocolv1.FlowStats{DeadLetters: 5})
		},
		"Error RevisionPaused: Pool p is paused: every job fails; fix the handler. Also JobsDeadLettered.",
	},
	"a failure that only the producer tells an admin": {
		func(o *observation) {
			o.failPool(1, v1alpha1.ReasonRevisionPaused, "every job fails (last failure: "+redact.Notice+")", "fix the handler")
			o.report.PoolFailures = map[string]string{"p": "no mailbox", "other": "no address"}
		},
		"Error RevisionPaused: Pool p is paused: every job fails (last failure: no mailbox); fix the handler.",
	},
	"an outage of the pool's other flow": {
		func(o *observation) {
			o.failPool(1, v1alpha1.ReasonRevisionPaused, "jobs of g fail", "fix the handler")
			o.pools[0].Spec.Flows = []string{"f", "g"}
			o.pools[0].Spec.Replicas = new(int32(1))
		},
		"Warning RevisionPaused: Pool p needs attention: jobs of g fail; fix the handler.",
	},
	"a dead letter": {
		func(o *observation) { o.reports(&protocolv1.FlowStats{DeadLetters: 1}) },
		"Warning JobsDeadLettered: 1 job is a dead letter; read why with `workpulling dead-letters list f -n shop`, then redrive or drop.",
	},
	"storage-class.yaml": {
		func(o *observation) {
			o.report = nil
			o.record(v1alpha1.ConditionReady, metav1.ConditionFalse, flowstate.New(v1alpha1.ReasonVolumePending, "no such class", "create it"))
		},
		"Error VolumePending: The flow is not ready: no such class; create it.",
	},
	"quota.yaml": {
		func(o *observation) { o.failPool(1, v1alpha1.ReasonQuotaExceeded, "exceeded quota", "raise the quota") },
		"Warning QuotaExceeded: Pool p is short of workers: exceeded quota; raise the quota.",
	},
	"a sidecar without memory": {
		func(o *observation) {
			o.failPool(1, v1alpha1.ReasonPodsFailing, "it ended with exit code 137 (OOMKilled)", "raise spec.runtime.resources.limits.memory")
		},
		"Warning PodsFailing: Pool p is short of workers: it ended with exit code 137 (OOMKilled); raise spec.runtime.resources.limits.memory.",
	},
	"a full queue": {
		func(o *observation) {
			o.reports(&protocolv1.FlowStats{QueueMessage: "no space", QueueCode: runtimeconfig.QueueFull})
		},
		"Error QueueFull: New jobs are refused, or were within the last minute: no space; add workers, or raise spec.queue.local.size where the StorageClass lets volumes grow.",
	},
	"a queue without memory": {
		func(o *observation) {
			o.reports(&protocolv1.FlowStats{QueueMessage: "used up; get more", QueueCode: runtimeconfig.QueueNoMemory})
		},
		"Error InsufficientMemory: New jobs are refused, or were within the last minute: the producer's memory is used up by the index of the backlog; add workers, or raise spec.runtime.resources.limits.memory.",
	},
	"a queue without memory, in the conditions": {
		func(o *observation) {
			o.report = nil
			o.record(v1alpha1.ConditionReady, metav1.ConditionFalse, flowstate.New(v1alpha1.ReasonInsufficientMemory, "used up", "get more"))
		},
		"Error InsufficientMemory: Used up; get more.",
	},
	"two autoscalers": {
		func(o *observation) {
			o.pools[0].Status.Conditions = append(o.pools[0].Status.Conditions, metav1.Condition{
				Type: v1alpha1.ConditionScalingActive, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonAutoscalerAmbiguous,
				Message: "HorizontalPodAutoscaler h targets the pool; remove one of them",
			})
			o.pools[0].Status.Problems = []v1alpha1.Problem{flowstate.Warning(v1alpha1.ReasonAutoscalerAmbiguous, "HorizontalPodAutoscaler h targets the pool", "remove one of them").ToAPI()}
		},
		"Warning AutoscalerAmbiguous: Pool p needs attention: HorizontalPodAutoscaler h targets the pool; remove one of them.",
	},
	"asleep with two autoscalers": {
		func(o *observation) {
			o.sleep()
			o.pools[0].Spec.Autoscaling = v1alpha1.AutoscalingSpec{MaxReplicas: 3}
			o.pools[0].Status.Conditions[0] = metav1.Condition{
				Type: v1alpha1.ConditionScalingActive, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonAutoscalerAmbiguous,
				Message: "ScaledObject s targets the pool; remove one of them",
			}
			o.pools[0].Status.Problems = []v1alpha1.Problem{flowstate.Warning(v1alpha1.ReasonAutoscalerAmbiguous, "ScaledObject s targets the pool", "remove one of them").ToAPI()}
		},
		"Warning AutoscalerAmbiguous: Pool p needs attention: ScaledObject s targets the pool; remove one of them.",
	},
	"small-backlog.yaml": {
		func(o *observation) {
			o.scaleToZero()
			o.report.Counts.Runnable, o.report.BacklogFull = 5, true
			o.reports(&protocolv1.FlowStats{BacklogFull: true, BacklogJobs: 5})
		},
		"Error PoolsAtZero: 5 jobs wait in a full backlog, but pool p has 0 replicas; add workers with `kubectl scale workerpool p --replicas=1 -n shop`. Also BacklogFull.",
	},
	"idle":      {func(*observation) {}, "OK Idle: No job is waiting."},
	"asleep":    {(*observation).sleep, "OK Idle: No job is waiting."},
	"scheduled": {func(o *observation) { o.report.Counts.Scheduled = 2 }, "OK Scheduled: 2 jobs wait for a start time or a retry."},
	"with its reason": {
		func(o *observation) {
			o.report.Counts.Blocked, o.report.WaitsFor = 1, "1 job waits for the flow's rate limit"
		},
		"OK Limited: 1 job waits for the flow's rate limit.",
	},
	"limited": {
		func(o *observation) { o.report.Counts.Blocked = 1 },
		"OK Limited: 1 job waits for a turn under spec.keys, spec.limits or the limits of a task, or for workers to return after a restart of the producer.",
	},
	"waking": {
		func(o *observation) { o.sleep(); o.report.Counts.Runnable = 1 },
		"Warning Asleep: 1 job waits, but the pools are scaled to zero; wait for a worker to start, and if KEDA starts none, use Workpulling's trigger instead of the broker's.",
	},
	"asleep while the operator starts": {
		func(o *observation) {
			o.sleep()
			o.report.Counts.Runnable = 1
			o.pools[0].Status.Conditions[0] = metav1.Condition{
				Type: v1alpha1.ConditionScalingActive, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonMetricsUnknown, Message: "no report",
			}
		},
		"Warning Asleep: 1 job waits, but pool p cannot wake yet: no report; wait, and if this lasts, see `kubectl describe workerpool p -n shop`.",
	},
	"nobody wakes the pool": {
		func(o *observation) {
			o.sleep()
			o.report.Counts.Runnable = 1
			o.reports(&protocolv1.FlowStats{OperatorUnreachable: true})
		},
		"Warning OperatorUnreachable: The operator does not answer, so pools are not scaled or repaired, and their status may be out of date; check its pods with " +
			"`kubectl get pods -A -l app.kubernetes.io/name=workpulling`, and the producer's network path to its port 9443.",
	},
	"a job keeps failing": {
		func(o *observation) {
			o.report.Counts.Scheduled = 1
			o.reports(&protocolv1.FlowStats{FailingJob: "a", FailingJobReason: "500"})
		},
		`Warning JobFailing: A job fails with "500", and the flow has 1 retrying job; job "a" has failed several attempts, and is retried; ` +
			"find them with `workpulling jobs list f --state retrying -n shop`, then remove the cause and make them due with " +
			"`workpulling jobs retry f --state retrying -n shop`, or cancel them with `workpulling jobs cancel f --state retrying -n shop`.",
	},
	"a handler that warns": {
		func(o *observation) {
			o.report.Counts.Running = 2
			o.report.Workers = []Worker{{Jobs: []RunningJob{
				{ID: "a", Progress: Progress{Message: "frame 9"}},
				{ID: "b", Progress: Progress{Message: "Warning: no database\x1b"}},
			}}}
		},
		`Warning HandlerWarning: Running job "b" reports "no database\x1b"; read more with ` + "`workpulling logs f -n shop`.",
	},
	"a scale-up": {
		func(o *observation) {
			o.failPool(1, v1alpha1.ReasonWorkersUnready, "1 of 2", "")
			o.report.Counts.Running = 1
		},
		"OK Working: 1 job is running and 0 waiting.",
	},
	"a status without the phases of its jobs": {
		func(o *observation) {
			o.report, o.flow.Status.Backlog, o.flow.Status.InFlight = nil, ptr.To[int64](7), ptr.To[int64](2)
		},
		"OK Working: 2 jobs are running and 7 waiting.",
	},
	"no operator": {
		func(o *observation) { o.report, o.flow.Status.Conditions = nil, nil },
		"Warning NoStatus: The flow has no status yet; wait, and if this lasts, check that the operator runs and watches this namespace.",
	},
	"a producer that is gone, and a stale status": {
		func(o *observation) { o.report, o.liveError = nil, errorf(ErrUnavailable, "no answer") },
		"Warning ProducerUnreachable: The operator last saw the flow ready, but it does not answer: no answer; wait, and if this lasts, see `kubectl describe workpullingflow f -n shop`.",
	},
	"a stale condition": {
		func(o *observation) {
			o.record(v1alpha1.ConditionReady, metav1.ConditionFalse, flowstate.New(v1alpha1.ReasonPodStarting, "starting", ""))
		},
		"OK Idle: No job is waiting.",
	},
	"suspended": {
		func(o *observation) { o.flow.Spec.Suspend, o.pools = v1alpha1.SwitchEnabled, nil },
		"Warning Suspended: The flow is suspended; resume it with `workpulling resume f -n shop`.",
	},
	"a source": {
		func(o *observation) {
			o.reports(&protocolv1.FlowStats{Sources: []*protocolv1.SourceStatus{
				{Name: "a", Reason: "Paused"}, {Name: "s", Reason: "QueueNotFound", Cause: "no queue"},
			}})
		},
		"Error QueueNotFound: Source s does not read: no queue; see `kubectl describe jobsource s -n shop`.",
	},
	"a source with its own remedy": {
		func(o *observation) {
			o.reports(&protocolv1.FlowStats{Sources: []*protocolv1.SourceStatus{
				{Name: "s", Reason: "CredentialsRefused", Cause: "wrong password", Remedy: "correct the Secret"},
			}})
		},
		"Error CredentialsRefused: Source s does not read: wrong password; correct the Secret.",
	},
	"messages set aside": {
		func(o *observation) {
			o.reports(&protocolv1.FlowStats{Sources: []*protocolv1.SourceStatus{
				{Name: "s", Reason: "Reading", SetAside: 2, SetAsideMessage: "7 is too large"},
			}})
		},
		"Warning MessagesSetAside: Source s has set 2 messages aside: 7 is too large; remove the cause, or delete the message where the source reads it.",
	},
	"halted": {
		func(o *observation) {
			o.namespace, o.report.State = "", "Failed"
			o.reports(&protocolv1.FlowStats{FailureStage: "Load", FailureReason: "damaged"})
		},
		"Error LoadFailed: The flow is halted: stage Load: damaged; remove the cause, then change spec.recoverNonce in the manifest and restart.",
	},
	"stalled": {
		func(o *observation) {
			o.reports(&protocolv1.FlowStats{StallMessage: "no worker asks", DeadLetters: 1, Jobs: &protocolv1.JobCounts{BlockedKeys: 1}})
		},
		"Error JobsStalled: Jobs do not move: no worker asks; look at the waiting jobs with `workpulling jobs list f --state unfinished -n shop`. Also KeysBlocked. Also JobsDeadLettered.",
	},
	"a producer's own problems, also with a reason of a later release": {
		func(o *observation) { o.report.Problems = []flowstate.Problem{flowstate.New("Later", "a; b", "c")} },
		"Error Later: A; b; c.",
	},
	"a problem that has ended since the operator's report": {
		func(o *observation) {
			o.report.Problems = []flowstate.Problem{}
			o.record(v1alpha1.ConditionReady, metav1.ConditionFalse, flowstate.New(v1alpha1.ReasonQueueFull, "full", "make room"))
		},
		"OK Idle: No job is waiting.",
	},
	"a refused resize beside a dead letter": {
		func(o *observation) {
			o.report.Problems = []flowstate.Problem{flowstate.Warning(v1alpha1.ReasonJobsDeadLettered, "1 job", "drop it")}
			o.record(v1alpha1.ConditionQueueAvailable, metav1.ConditionTrue, flowstate.Warning(v1alpha1.ReasonVolumeResizeRefused, "no", "undo"))
		},
		"Warning JobsDeadLettered: 1 job; drop it. Also VolumeResizeRefused.",
	},
	"a deletion that a dead letter holds up": {
		func(o *observation) {
			o.deleteFlow(v1alpha1.FinalizerFlow)
			o.record(v1alpha1.ConditionReady, metav1.ConditionFalse,
				flowstate.Problem{Reason: v1alpha1.ReasonDeleting, Severity: v1alpha1.SeverityError, Cause: "1 dead letter waits", Remedy: "drop it"})
		},
		"Error Deleting: The flow is being deleted, which applying it cannot stop; to keep it, apply it again once it is gone. " +
			"The deletion is held up: 1 dead letter waits; drop it.",
	},
	"a deletion without an operator": {
		func(o *observation) { o.deleteFlow(v1alpha1.FinalizerFlow) },
		"Warning Deleting: The deletion of the flow waits for the operator; if this lasts, check that the operator runs and watches this namespace.",
	},
	"a deletion that another controller holds up": {
		func(o *observation) { o.deleteFlow("example.com/backup") },
		"Warning Deleting: The deletion of the flow waits for these finalizers: example.com/backup; if this lasts, check the controllers that set them.",
	},
	"a flow and a pool with the same fault": {
		func(o *observation) {
			o.record(v1alpha1.ConditionReady, metav1.ConditionFalse, flowstate.New(v1alpha1.ReasonSpecUnreadable, "cpu", "correct it"))
			o.failPool(1, v1alpha1.ReasonSpecUnreadable, "port", "correct it")
		},
		"Error SpecUnreadable: The flow is not ready: cpu; correct it. Also SpecUnreadable.",
	},
	"ready workers that cannot connect": {
		func(o *observation) { o.report.Workers = nil },
		"Warning WorkersUnready: No ready worker is connected to the producer; if this lasts, check that their nodes are up and that no NetworkPolicy or service mesh " +
			"keeps them from port 9443 of the producer, and read `workpulling logs f --sidecar -n shop`.",
	},
	"workers of a pool that names another flow now": {
		func(o *observation) { o.pools = nil },
		"Warning NoPool: No pool pulls from the flow; create a WorkerPool with f in spec.flows.",
	},
	"the deletion of a pool": {
		func(o *observation) { o.failPool(1, v1alpha1.ReasonDeleting, "waiting for 1 worker", "") },
		"Warning Deleting: Pool p is being deleted: waiting for 1 worker; wait, and if this lasts, see `kubectl describe workerpool p -n shop`.",
	},
}

func TestDiagnosis(t *testing.T) {
	for name, test := range diagnoses {
		o := healthy()
		test.change(&o)
		status := o.status()
		d := status.Diagnosis
		got := []string{string(d.Health) + " " + d.Reason + ": " + d.String()}
		for _, other := range status.OtherProblems {
			got = append(got, "Also "+other.Reason+".")
		}
		if diff := cmp.Diff(test.want, strings.Join(got, " ")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestEverySampleOfAMistakeHasADiagnosis(t *testing.T) {
	files, err := os.ReadDir("../config/samples/bad")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if _, ok := diagnoses[file.Name()]; !ok && filepath.Ext(file.Name()) == ".yaml" {
			t.Errorf("%s has no case", file.Name())
		}
	}
}

func TestStatusDoesNotReferToItself(t *testing.T) {
	o := observation{name: "f", liveError: errorf(ErrUnavailable, "no answer").advising("see workpulling status f")}
	if got := o.status().LiveError; got.Message != "no answer" || !errors.Is(got, ErrUnavailable) {
		t.Errorf("LiveError = %v, want the cause without the advice", got)
	}
}

func TestRatesNeedOneSession(t *testing.T) {
	earlier := Status{Live: &Live{Session: "a", Totals: Totals{Stored: 100, Confirmed: 10}}}
	later := Status{Time: earlier.Time.Add(2 * time.Second), Counts: &Counts{Runnable: 60, Scheduled: 9}}
	later.Live = &Live{Session: "a", Totals: Totals{Stored: 110, Confirmed: 50}}
	if got, ok := later.RatesSince(earlier); !ok || got != (Rates{Stored: 5, Confirmed: 20, SecondsToEmpty: 4}) {
		t.Errorf("RatesSince() = %+v, %t", got, ok)
	}
	later.Live.Totals = Totals{Stored: 100, Confirmed: 11}
	if got, _ := later.RatesSince(earlier); got != (Rates{Confirmed: 0.5}) {
		t.Errorf("RatesSince() after one job = %+v, want no time to empty", got)
	}
	later.Live.Session = "b"
	if got, ok := later.RatesSince(earlier); ok {
		t.Errorf("RatesSince() across a restart = %+v", got)
	}
}

func TestScalingDoesNotRepeatAWarning(t *testing.T) {
	pool := &v1alpha1.WorkerPool{Status: v1alpha1.WorkerPoolStatus{
		Conditions: []metav1.Condition{{Type: v1alpha1.ConditionScalingActive, Message: "jobs are late; raise it; 9 jobs need 3 workers"}},
		Problems:   []v1alpha1.Problem{{Reason: v1alpha1.ReasonWaitTargetUnmet, Cause: "jobs are late", Remedy: "raise it"}},
	}}
	if got, want := (observation{}).poolStatus(pool).Scaling, "9 jobs need 3 workers"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
