package pool

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/workercontrol"
)

// noticeLog records the notices to one worker, and fails them with err.
type noticeLog struct {
	Control
	notices []workercontrol.Notice
	err     error
}

func (l *noticeLog) StartDrain(ctx context.Context, target workercontrol.Target) error {
	l.notices = append(l.notices, target.Notice)
	if l.err != nil {
		return l.err
	}
	return l.Control.StartDrain(ctx, target)
}

func TestADeletedWorkerIsToldItsDeadline(t *testing.T) {
	deleted, refused := time.Unix(1e9, 0), errors.New("refused")
	in := func(d time.Duration) []workercontrol.Notice {
		return []workercontrol.Notice{{Deadline: &d, Terminating: true}}
	}
	for name, tc := range map[string]struct {
		edit         func(*corev1.Pod)
		after, retry time.Duration
		err          error
		want         []workercontrol.Notice
	}{
		"at once":                    {want: in(25 * time.Second)},
		"by a new leader":            {after: 10 * time.Second, want: in(15 * time.Second)},
		"by a clock that is behind":  {after: -time.Hour, want: in(25 * time.Second)},
		"a failed call":              {err: refused, want: in(25 * time.Second), retry: minNoticeRetry},
		"a later failed call":        {err: refused, after: 8 * time.Second, want: in(17 * time.Second), retry: 8 * time.Second},
		"a lost node":                {err: refused, after: time.Hour, want: in(0)},
		"no address yet":             {edit: func(p *corev1.Pod) { p.Status.PodIP = "" }, retry: minNoticeRetry},
		"a producer":                 {edit: func(p *corev1.Pod) { p.Labels[v1alpha1.LabelRole] = v1alpha1.RoleProducer }},
		"the kubelet is evicting it": {edit: func(p *corev1.Pod) { p.DeletionTimestamp = nil }},
		"the kubelet has evicted it": {edit: func(p *corev1.Pod) { p.Status.Phase = corev1.PodFailed }},
	} {
		t.Run(name, func(t *testing.T) {
			pod := &corev1.Pod{
				Status: corev1.PodStatus{PodIP: "127.0.0.1"},
				Name:   "a", Labels: map[string]string{v1alpha1.LabelRole: v1alpha1.RoleWorker}, Finalizers: []string{"test"},
				DeletionTimestamp: &metav1.Time{Time: deleted.Add(25 * time.Second)}, DeletionGracePeriodSeconds: new(int64(25)),
			}
			if tc.edit != nil {
				tc.edit(pod)
			}
			log := &noticeLog{Control: &site{}, err: tc.err}
			r := &Reconciler{Client: fake.NewFakeClient(pod), Control: log, Clock: clocktesting.NewFakePassiveClock(deleted.Add(tc.after))}
			result, err := r.announceDeletion(t.Context(), reconcile.Request{NamespacedName: client.ObjectKeyFromObject(pod)})
			if err != nil || result.RequeueAfter != tc.retry {
				t.Errorf("retry after %s with error %v, want %s", result.RequeueAfter, err, tc.retry)
			}
			if diff := cmp.Diff(tc.want, log.notices); diff != "" {
				t.Errorf("notices (-want +got):\n%s", diff)
			}
		})
	}
}

func TestOnlyANewDeadlineIsAnnounced(t *testing.T) {
	endingAt := func(second int64) *corev1.Pod {
		return &corev1.Pod{DeletionTimestamp: new(metav1.Unix(second, 0))}
	}
	for name, tc := range map[string]struct {
		before, after *corev1.Pod
		want          bool
	}{
		"running":     {&corev1.Pod{}, &corev1.Pod{}, false},
		"deleted":     {&corev1.Pod{}, endingAt(150), true},
		"terminating": {endingAt(150), endingAt(150), false},
		"shortened":   {endingAt(150), endingAt(25), true},
	} {
		if got := deadlineChanged.Update(event.UpdateEvent{ObjectOld: tc.before, ObjectNew: tc.after}); got != tc.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
