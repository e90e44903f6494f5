package main

import (
	"context"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/yaml"
)

// dispatchPeriod is how often Jobs are created. KEDA's ScaledJob can be set to poll as often.
const dispatchPeriod = time.Second

// dispatchJobs creates one Kubernetes Job for each message until ctx ends.
func (b *bench) dispatchJobs(ctx context.Context, s system) error {
	created := 0
	err := wait.PollUntilContextCancel(ctx, dispatchPeriod, true, func(ctx context.Context) (bool, error) {
		var missing int
		b.recorder.with(s.Name, func(h *history, now time.Duration) { missing = h.missingJobs(created, now) })
		for range missing {
			if err := b.createJob(ctx, s); err != nil {
				return false, err
			}
			created++
		}
		return false, nil
	})
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the run is over
	}
	return err
}

// missingJobs is how many Jobs to add to those created so far: one for each ready message that no
// starting pod will take, within maxPods. As in a Deployment, terminating pods are outside the limit.
func (h *history) missingJobs(created int, now time.Duration) int {
	ready, used := h.unfinished(), map[string]bool{}
	for _, e := range h.Executions {
		used[e.Pod] = true
		if e.End == never {
			ready--
		}
	}
	starting := created - len(h.Pods) // Jobs without a pod yet
	active := starting
	for name, p := range h.Pods {
		if p.active(now) {
			active++
			if !used[name] {
				starting++
			}
		}
	}
	return max(min(ready-starting, maxPods-active), 0)
}

func (b *bench) createJob(ctx context.Context, s system) error {
	text, err := render(kindJob, b.values(s))
	if err != nil {
		return err
	}
	var object batchv1.Job
	if err := yaml.UnmarshalStrict([]byte(text), &object); err != nil {
		return err
	}
	_, err = b.client.BatchV1().Jobs(s.Name).Create(ctx, &object, metav1.CreateOptions{})
	return err
}
