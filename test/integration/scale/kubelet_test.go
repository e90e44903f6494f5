//go:build integration

package scale

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	toolscache "k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

const (
	nodes = 10
	// hands are how many pods are seen to at a time.
	hands = 16
)

// kubelet does for all pods of a cluster what scheduler and kubelets would.
type kubelet struct {
	t      testing.TB
	client client.Client
	cache  cache.Cache
	queue  workqueue.TypedRateLimitingInterface[types.NamespacedName]
	sites  *sidecars

	mu   sync.Mutex
	next int
	// running are the pods that were started, by their keys.
	running map[types.NamespacedName]types.UID
}

// startKubelet runs a kubelet until the test ends. sites are what answers in workers; nil where there are none.
func startKubelet(t testing.TB, c client.Client, from cache.Cache, sites *sidecars) *kubelet {
	t.Helper()
	k := &kubelet{
		t: t, client: c, cache: from, sites: sites, running: map[types.NamespacedName]types.UID{},
		queue: workqueue.NewTypedRateLimitingQueue(workqueue.NewTypedItemExponentialFailureRateLimiter[types.NamespacedName](20*time.Millisecond, time.Second)),
	}
	for i := range nodes {
		must(t, k.join(t.Context(), nodeName(i)))
	}
	ctx, stop := context.WithCancel(context.Background())
	pods, err := from.GetInformer(ctx, &corev1.Pod{})
	must(t, err)
	see := func(object any) {
		if key, err := toolscache.DeletionHandlingMetaNamespaceKeyFunc(object); err == nil {
			namespace, name, _ := toolscache.SplitMetaNamespaceKey(key)
			k.queue.Add(types.NamespacedName{Namespace: namespace, Name: name})
		}
	}
	_, err = pods.AddEventHandler(toolscache.ResourceEventHandlerFuncs{AddFunc: see, UpdateFunc: func(_, now any) { see(now) }, DeleteFunc: see})
	must(t, err)
	var working sync.WaitGroup
	for range hands {
		working.Go(func() { k.work(ctx) })
	}
	t.Cleanup(func() {
		stop()
		k.queue.ShutDown()
		working.Wait()
	})
	return k
}

func nodeName(i int) string { return fmt.Sprintf("node-%d", i) }

// join makes a ready node.
func (k *kubelet) join(ctx context.Context, name string) error {
	node := &corev1.Node{Name: name}
	if err := k.client.Create(ctx, node); err != nil {
		return err
	}
	before := node.DeepCopy()
	node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue, LastHeartbeatTime: metav1.Now(), LastTransitionTime: metav1.Now()}}
	return k.client.Status().Patch(ctx, node, client.MergeFrom(before))
}

func (k *kubelet) work(ctx context.Context) {
	for {
		key, over := k.queue.Get()
		if over {
			return
		}
		if err := k.see(ctx, key); err != nil && ctx.Err() == nil {
			k.queue.AddRateLimited(key)
		} else {
			k.queue.Forget(key)
		}
		k.queue.Done(key)
	}
}

// see does the next thing for a pod. Each brings an event, with which it is seen again.
func (k *kubelet) see(ctx context.Context, key types.NamespacedName) error {
	var pod corev1.Pod
	switch err := k.cache.Get(ctx, key, &pod); {
	case apierrors.IsNotFound(err):
		k.forget(key)
		return nil
	case err != nil:
		return err
	}
	switch {
	case pod.DeletionTimestamp != nil:
		k.forget(key)
		return client.IgnoreNotFound(k.client.Delete(ctx, &pod, client.GracePeriodSeconds(0), client.Preconditions{UID: &pod.UID}))
	case pod.Spec.NodeName == "":
		return k.bind(ctx, &pod)
	case pod.Status.Phase == corev1.PodPending:
		return k.start(ctx, &pod)
	}
	return nil
}

// bind puts a pod on one of the nodes. A cache that is behind asks for it twice, which the API server refuses.
func (k *kubelet) bind(ctx context.Context, pod *corev1.Pod) error {
	k.mu.Lock()
	k.next++
	node := nodeName(k.next % nodes)
	k.mu.Unlock()
	binding := &corev1.Binding{Target: corev1.ObjectReference{Kind: "Node", Name: node}}
	err := k.client.SubResource("binding").Create(ctx, pod, binding)
	if apierrors.IsConflict(err) {
		return nil
	}
	return client.IgnoreNotFound(err)
}

// start makes a pod run.
func (k *kubelet) start(ctx context.Context, pod *corev1.Pod) error {
	key := client.ObjectKeyFromObject(pod)
	k.mu.Lock()
	started := k.running[key] == pod.UID
	k.next++
	address := net.IPv4(127, 80, byte(k.next>>8), byte(k.next)).String()
	if pod.Labels[v1alpha1.LabelRole] == v1alpha1.RoleProducer {
		// The API server refuses a loopback address in the endpoints of a Service, and their
		// controllers would keep trying. Nothing connects to a simulated producer.
		address = net.IPv4(198, 18, byte(k.next>>8), byte(k.next)).String()
	}
	k.mu.Unlock()
	if started {
		return nil
	}
	if k.sites != nil && pod.Labels[v1alpha1.LabelRole] == v1alpha1.RoleWorker {
		if err := k.sites.open(pod.DeepCopy(), address); err != nil {
			return err
		}
	}
	run(pod, address)
	if err := k.client.Status().Update(ctx, pod); err != nil {
		k.forget(key)
		if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
			return nil // it has changed, and comes again
		}
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.running[key] = pod.UID
	return nil
}

// forget ends what answers in a pod.
func (k *kubelet) forget(key types.NamespacedName) {
	k.mu.Lock()
	delete(k.running, key)
	k.mu.Unlock()
	if k.sites != nil {
		k.sites.close(key)
	}
}

// run sets the status of a pod whose containers all run.
func run(pod *corev1.Pod, address string) {
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: metav1.Now()}}
	done := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Reason: "Completed"}}
	s := &pod.Status
	s.Phase, s.PodIP, s.PodIPs, s.StartTime = corev1.PodRunning, address, []corev1.PodIP{{IP: address}}, ptr.To(metav1.Now())
	for _, kind := range []corev1.PodConditionType{corev1.PodInitialized, corev1.ContainersReady, corev1.PodReady} {
		setCondition(s, kind)
	}
	for _, c := range pod.Spec.InitContainers {
		status := corev1.ContainerStatus{Name: c.Name, Image: c.Image, ImageID: c.Image, State: done, Started: ptr.To(false), Ready: true}
		if c.Name == runtimeconfig.ContainerSidecar {
			status.State, status.Started = running, ptr.To(true)
		}
		s.InitContainerStatuses = append(s.InitContainerStatuses, status)
	}
	for _, c := range pod.Spec.Containers {
		s.ContainerStatuses = append(s.ContainerStatuses,
			corev1.ContainerStatus{Name: c.Name, Image: c.Image, ImageID: c.Image, State: running, Started: ptr.To(true), Ready: true})
	}
}

func setCondition(s *corev1.PodStatus, kind corev1.PodConditionType) {
	for i := range s.Conditions {
		if s.Conditions[i].Type == kind {
			s.Conditions[i].Status, s.Conditions[i].LastTransitionTime = corev1.ConditionTrue, metav1.Now()
			return
		}
	}
	s.Conditions = append(s.Conditions, corev1.PodCondition{Type: kind, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Now()})
}

// conditionOf is the status of a condition, empty where it is not set.
func conditionOf(conditions []metav1.Condition, kind string) string {
	c := meta.FindStatusCondition(conditions, kind)
	if c == nil {
		return ""
	}
	return string(c.Status) + "/" + c.Reason
}
