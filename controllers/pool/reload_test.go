package pool

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/controllers/workercontrol"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// loadedConfigs answers with the hash that each worker has loaded. The others are unreachable.
type loadedConfigs struct {
	Control
	hashes    map[string]string
	questions atomic.Int32
}

func (c *loadedConfigs) Status(_ context.Context, w workercontrol.Target) (*protocolv1.WorkerStatus, error) {
	c.questions.Add(1)
	if c.hashes[w.PodUID] == "" {
		return nil, errCut
	}
	return &protocolv1.WorkerStatus{ConfigHash: c.hashes[w.PodUID]}, nil
}

func (s *site) documentOf(pod *corev1.Pod) []byte {
	s.t.Helper()
	var config corev1.ConfigMap
	if err := s.c.Get(s.t.Context(), named(podbuilder.ConfigOf(pod)), &config); err != nil {
		s.t.Fatal(err)
	}
	return []byte(config.Data[configKey])
}

func TestAnEditIsDoneWhenEveryReachableWorkerHasIt(t *testing.T) {
	testkit.Long(t)
	for name, tc := range map[string]struct {
		workers, unreachable int
		restart              bool
	}{
		"two batches":        {workers: reloadBatch + 1},
		"one is unreachable": {workers: 3, unreachable: 1},
		"a new leader":       {workers: 3, restart: true},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := siteWithSidecars(t, int32(tc.workers))
			c := &loadedConfigs{Control: s, hashes: map[string]string{}}
			for _, pod := range s.pods()[tc.unreachable:] {
				c.hashes[string(pod.UID)] = "before"
			}
			s.r.Control, s.writes = c, nil
			s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Concurrency = 7 })
			s.reconcile("packers")
			if tc.restart {
				s.r.states = newStateStore()
				s.reconcile("packers")
			}
			s.wantCondition(v1alpha1.ConditionRolledOut, "False ConfigurationPending")
			s.wantCondition(v1alpha1.ConditionReconciling, "True ConfigurationPending")
			for range 6 {
				for _, pod := range s.pods()[tc.unreachable:] {
					if pod.Annotations[v1alpha1.AnnotationConfiguration] != "" {
						c.hashes[string(pod.UID)] = runtimeconfig.Hash(s.documentOf(&pod))
					}
				}
				s.clock.Step(probeRetry)
				s.reconcile("packers")
			}
			s.wantCondition(v1alpha1.ConditionRolledOut, "True")
			patches := len(slices.DeleteFunc(s.writes, func(w string) bool { return !strings.HasPrefix(w, "patch *v1.Pod") }))
			if tc.unreachable == 0 && !tc.restart && (patches != tc.workers || int(c.questions.Load()) != 2*tc.workers) {
				t.Errorf("%d patches and %d questions, want one and two for each of %d workers", patches, c.questions.Load(), tc.workers)
			}
		})
	}
}

func TestAPortThatChangesWithTheTemplateSparesOlderWorkers(t *testing.T) {
	s := newGPUSite(t, 9, 1)
	s.want("good")
	ports := map[string]int32{"good": 7000, "typo": 9000}
	s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Handler.HTTP.Port = ports["good"] })
	s.want("good")
	s.image("packers", "typo")
	s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Handler.HTTP.Port, p.Spec.Concurrency = ports["typo"], 7 })
	check := func(images ...string) {
		s.want(images...)
		for _, pod := range s.pods() {
			var doc runtimeconfig.Worker
			image := pod.Spec.Containers[0].Image
			if err := json.Unmarshal(s.documentOf(&pod), &doc); err != nil || doc.HandlerPort != ports[image] || doc.Concurrency != 7 {
				t.Errorf("image %s has port %d and concurrency %d; error %v", image, doc.HandlerPort, doc.Concurrency, err)
			}
		}
	}
	check("good", "typo")
	s.scaleTo(0)
	check()
	s.scaleTo(1)
	check("good")
}
