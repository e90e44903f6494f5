package pool

import (
	"encoding/json"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

func runCommand(argv ...string) func(*v1alpha1.WorkerPool) {
	return func(p *v1alpha1.WorkerPool) {
		p.Spec.Handler = v1alpha1.HandlerSpec{Command: &v1alpha1.CommandHandlerSpec{Argv: argv, TimeoutSeconds: 60}}
	}
}

func serveHTTP(p *v1alpha1.WorkerPool) {
	p.Spec.Handler = v1alpha1.HandlerSpec{HTTP: &v1alpha1.HTTPHandlerSpec{Port: 8080, Path: "/", TimeoutSeconds: 60}}
}

// wantMatchingHandlers checks that each worker's document names the handler that its pod has.
func (s *site) wantMatchingHandlers() {
	s.t.Helper()
	for _, pod := range s.pods() {
		var config corev1.ConfigMap
		if err := s.c.Get(s.t.Context(), client.ObjectKey{Namespace: "shop", Name: podbuilder.ConfigOf(&pod)}, &config); err != nil {
			s.t.Fatal(err)
		}
		var document runtimeconfig.Worker
		if err := json.Unmarshal([]byte(config.Data["config.json"]), &document); err != nil {
			s.t.Fatal(err)
		}
		launches := slices.Contains(pod.Spec.Containers[0].Command, runtimeconfig.LauncherBin)
		if streams := document.Handler == runtimeconfig.HandlerStream; streams != launches {
			s.t.Errorf("worker %s: launcher %v, stream %v", pod.Name, launches, streams)
		}
	}
}

func TestOldWorkersKeepTheirHandlerWhileACommandRollsOut(t *testing.T) {
	s := newSite(t, packers())
	s.settle("packers")
	for _, edit := range []func(*v1alpha1.WorkerPool){runCommand("wc"), runCommand("wc", "-l"), serveHTTP} {
		before := s.get("packers").Status.CurrentRevision
		s.edit("packers", edit)
		s.reconcile("packers")
		s.wantMatchingHandlers()
		s.settle("packers")
		s.wantMatchingHandlers()
		after := s.get("packers").Status.UpdateRevision
		if after == before {
			t.Error("the edit started no rollout")
		}
		s.wantWorkers(int(packers().DesiredReplicas()), after)
	}
}

func TestAPausedPoolKeepsItsCommand(t *testing.T) {
	pool := packers()
	runCommand("old")(pool)
	s := newSite(t, pool)
	s.settle("packers")
	before := s.get("packers").Status.CurrentRevision
	s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Paused = v1alpha1.SwitchEnabled })
	s.edit("packers", runCommand("new"))
	s.lose(&corev1.Pod{})
	s.wantWorkers(int(pool.DesiredReplicas()), before)

	s.edit("packers", serveHTTP)
	s.lose(&corev1.Pod{})
	s.wantWorkers(int(pool.DesiredReplicas()), s.get("packers").Status.UpdateRevision)
	s.wantMatchingHandlers()
}
