package flowstate

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestWarningsNameAWorker(t *testing.T) {
	report := &protocolv1.FlowStats{
		State: "Running", QueueAvailable: true, LastAttemptJob: "j", LastAttemptWorker: "w-1",
		Workers: []*protocolv1.BoundWorker{
			{PodName: "w-0", Replace: 2}, {PodName: "w-2", BrokenReason: "500"}, {PodName: "w-1", BrokenReason: "CUDA error"},
			{PodName: "w-3", Replace: 1, ReplaceOverdue: true}, {PodName: "w-4", PauseReason: "500"},
		},
	}
	want := []Problem{
		Warning("ReplacementOverdue", "worker w-3 starts no more jobs, and still waits to be replaced",
			"check that the operator runs and is not older than the workers, or run `kubectl delete pod w-3 -n shop`"),
		Warning("WorkerBroken",
			"worker w-1 is broken, like 1 other: it fails jobs that its peers finish, so it gets only trial jobs (last failure: CUDA error)",
			"unless its pool keeps broken workers, the operator replaces it; if this lasts, check the node that `kubectl get pod w-1 -o wide -n shop` shows"),
		Warning("WorkerPaused", "worker w-4 keeps failing, so it gets only trial jobs until one succeeds (last failure: 500)",
			"it counts as broken once other workers have finished its jobs, unless those are all of one key; to find the cause now, "+
				"read `kubectl logs w-4 -n shop`, and check the node that `kubectl get pod w-4 -o wide -n shop` shows"),
		Warning("LastAttemptKept", `job "j" has failed on worker w-1, and keeps its last attempt for another worker`,
			"wait until another worker is free, add a worker, or cancel the job"),
	}
	for i, subject := range []Subject{{Worker: "w-3"}, {Worker: "w-1"}, {Worker: "w-4"}, {Job: "j", Worker: "w-1"}} {
		want[i].Subject = subject
	}
	got := Flow{Name: "f", Namespace: "shop"}.Problems(report)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	for _, p := range got {
		if !InReport(p.Reason) {
			t.Errorf("a stale %s in the flow's status would outlast the producer's answer", p.Reason)
		}
	}
}

func TestAPausedPoolSuggestsARestart(t *testing.T) {
	report := &protocolv1.FlowStats{StallMessage: "every job fails", PausedRevisions: []*protocolv1.PausedRevision{{Pool: "p"}}}
	const ifBad = "if a service that they need is down, repair it soon, because the pause saves their attempts only while no job succeeds; " +
		"if they are bad, cancel them, reject them in the handler, or set spec.redelivery.pausePolicy to Never; "
	for namespace, want := range map[string]string{
		"shop": "look at the waiting jobs with `workpulling jobs list f --state unfinished -n shop`; " + ifBad +
			"if the workers themselves are at fault, replace them with `workpulling rollout restart p -n shop`",
		"": "look at the waiting jobs with `workpulling jobs list f --state unfinished`; " + ifBad + "if the workers themselves are at fault, restart the run",
	} {
		if diff := cmp.Diff(want, Flow{Name: "f", Namespace: namespace}.stall(report).Remedy); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}
