package pool

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/flowcontrol"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/workercontrol"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/internal/testkit"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

var laggingSeeds = flag.Uint64("lagging-seeds", 3, "how many sequences of events TestNoCacheMakesAWorkerTooMany plays")

var (
	errBehind = errors.New("the cache has not seen a write of this process, and the time for it is over")
	errDead   = errors.New("the process has ended")
	errCut    = errors.New("the connection broke")
)

// version is a pod as it was at some moment; nil where it was gone.
type version struct {
	key types.NamespacedName
	pod *corev1.Pod
}

// cluster is an API server whose pods have a history, with operators that come and go, each with a cache that may be behind.
type cluster struct {
	*site
	mu      sync.Mutex
	random  *rand.Rand
	history []version
	cache   *laggingCache
	log     strings.Builder
	// dieIn is after how many more writes the operator dies; negative is never.
	dieIn int
	pool  types.NamespacedName
	// rash is that of every cache.
	rash bool
}

// laggingCache is a client as the manager's: what it reads is what it has seen of the history, and a read waits for the process's own writes,
// unless it says that it does not. Nobody waits here: what would, fails.
type laggingCache struct {
	client.Client
	of   *cluster
	seen int // so much of the history
	// owed are the places in the history of the process's own writes.
	owed map[types.NamespacedName]int
	// rash says that reads do not wait: a cache of several namespaces takes a write for seen as soon as it has seen a later one elsewhere.
	rash bool
}

// pods are those that the cache shows.
func (l *laggingCache) pods() map[types.NamespacedName]*corev1.Pod {
	shown := map[types.NamespacedName]*corev1.Pod{}
	for _, v := range l.of.history[:l.seen] {
		if v.pod == nil {
			delete(shown, v.key)
		} else {
			shown[v.key] = v.pod
		}
	}
	return shown
}

// Get implements client.Reader.
func (l *laggingCache) Get(ctx context.Context, key client.ObjectKey, o client.Object, options ...client.GetOption) error {
	pod, ok := o.(*corev1.Pod)
	if !ok {
		return l.Client.Get(ctx, key, o, options...)
	}
	if l.owed[key] > l.seen && !l.rash {
		return errBehind
	}
	found := l.pods()[key]
	if found == nil {
		return apierrors.NewNotFound(schema.GroupResource{Resource: "pods"}, key.Name)
	}
	found.DeepCopyInto(pod)
	return nil
}

// List implements client.Reader.
func (l *laggingCache) List(ctx context.Context, list client.ObjectList, options ...client.ListOption) error {
	pods, ok := list.(*corev1.PodList)
	if !ok {
		return l.Client.List(ctx, list, options...)
	}
	asked := client.ListOptions{}
	asked.ApplyOptions(options)
	for _, place := range l.owed {
		if place > l.seen && !asked.DisableReadYourWritesConsistency && !l.rash {
			return errBehind
		}
	}
	controller, _ := asked.FieldSelector.RequiresExactMatch(IndexController)
	for _, pod := range l.pods() {
		if owner := metav1.GetControllerOf(pod); owner != nil && string(owner.UID) == controller {
			pods.Items = append(pods.Items, *pod.DeepCopy())
		}
	}
	return nil
}

func newCluster(t *testing.T, seed uint64) *cluster {
	t.Helper()
	pool := builders.MakePool("packers", "shop", "orders").UID("pool-uid").Generation(1).Replicas(3).Obj()
	c := &cluster{site: newSite(t, pool), random: rand.New(rand.NewPCG(seed, 11)), dieIn: -1, pool: client.ObjectKeyFromObject(pool)}
	c.begin(0)
	return c
}

func (c *cluster) say(format string, args ...any) { fmt.Fprintf(&c.log, format+"\n", args...) }

// begin starts an operator with a cache that has seen so much, and forgets the one before.
func (c *cluster) begin(seen int) {
	c.say("an operator begins, which has seen %d of %d", seen, len(c.history))
	c.cache, c.dieIn = &laggingCache{of: c, seen: seen, owed: map[types.NamespacedName]int{}, rash: c.rash}, -1
	c.cache.Client = interceptor.NewClient(c.c, interceptor.Funcs{
		Create: func(ctx context.Context, w client.WithWatch, o client.Object, options ...client.CreateOption) error {
			return c.write(o, "create", func() error { return w.Create(ctx, o, options...) })
		},
		Patch: func(ctx context.Context, w client.WithWatch, o client.Object, p client.Patch, options ...client.PatchOption) error {
			return c.write(o, "patch", func() error { return w.Patch(ctx, o, p, options...) })
		},
		Delete: func(ctx context.Context, w client.WithWatch, o client.Object, options ...client.DeleteOption) error {
			return c.write(o, "delete", func() error { return w.Delete(ctx, o, options...) })
		},
	})
	r := *c.r
	r.Client, r.states, r.BackOff = c.cache, newStateStore(), flowcontrol.NewFakeBackOff(time.Second, time.Minute, c.clock)
	r.Issuer.Keeper.Client = c.c
	c.r = &r
}

// write carries out what the operator asks for, or dies, or loses the answer.
func (c *cluster) write(o client.Object, verb string, do func() error) error {
	if _, pod := o.(*corev1.Pod); !pod {
		return do()
	}
	c.mu.Lock() // workers are made and told to leave at a time
	defer c.mu.Unlock()
	if c.dieIn == 0 {
		return errDead
	}
	c.dieIn--
	key := client.ObjectKeyFromObject(o)
	fate := c.random.IntN(24)
	if fate == 0 {
		c.say("  %s %s is cut off before it arrives", verb, key.Name)
		return errCut
	}
	before := c.live()
	err := do()
	c.say("  %s %s: %v", verb, key.Name, err)
	if err != nil {
		return err
	}
	c.note(key)
	if now := c.live(); now > before && now > c.ceiling() {
		c.t.Errorf("%d live workers, of at most %d", now, c.ceiling())
	}
	if fate == 1 {
		c.say("  and its answer is cut off")
		return errCut
	}
	c.cache.owed[key] = len(c.history)
	return nil
}

// note adds a pod as it is now to the history.
func (c *cluster) note(key types.NamespacedName) {
	c.t.Helper()
	pod := &corev1.Pod{}
	err := c.c.Get(c.t.Context(), key, pod)
	if client.IgnoreNotFound(err) != nil {
		c.t.Fatal(err)
	}
	if err != nil {
		pod = nil
	}
	c.history = append(c.history, version{key, pod})
}

func (c *cluster) live() int {
	n := 0
	for _, pod := range c.pods() {
		if _, draining := pod.Annotations[v1alpha1.AnnotationDraining]; pod.DeletionTimestamp == nil && !draining && !podhealth.IsTerminal(&pod) {
			n++
		}
	}
	return n
}

// ceiling is how many workers there may be: those that are wanted, and the surge of a rollout.
func (c *cluster) ceiling() int {
	pool := c.get(c.pool.Name)
	surge, _, err := resolveRolloutLimits(pool.Spec.Update, int(pool.DesiredReplicas()))
	if err != nil {
		c.t.Fatal(err)
	}
	if pool.Generation == 1 { // no template but the first
		surge = 0
	}
	return int(pool.DesiredReplicas()) + surge
}

// look has the operator reconcile. One that died is followed by another, whose cache is as far as it happens to be.
func (c *cluster) look() {
	c.say("reconcile with %d of %d seen", c.cache.seen, len(c.history))
	_, err := c.r.Reconcile(c.t.Context(), reconcile.Request{NamespacedName: c.pool})
	c.say("  = %d live, error %v", c.live(), err)
	if errors.Is(err, errDead) || c.dieIn == 0 {
		c.begin(c.random.IntN(len(c.history) + 1))
	}
}

// happen lets one thing happen to any pod.
func (c *cluster) happen() {
	pods := c.pods()
	if len(pods) == 0 {
		return
	}
	pod := &pods[c.random.IntN(len(pods))]
	key := client.ObjectKeyFromObject(pod)
	var err error
	switch kind := c.random.IntN(8); {
	case pod.DeletionTimestamp != nil:
		pod.Finalizers = nil
		err = c.c.Update(c.t.Context(), pod)
	case kind == 0:
		c.say("a person deletes %s", pod.Name)
		err = c.c.Delete(c.t.Context(), pod)
	case kind == 1:
		c.say("%s fails", pod.Name)
		pod.Status.Phase = corev1.PodFailed
		err = c.c.SubResource("status").Update(c.t.Context(), pod)
	case pod.Status.Phase == "":
		running(pod)
		err = c.c.SubResource("status").Update(c.t.Context(), pod)
	default:
		return
	}
	if err != nil {
		c.t.Fatal(err)
	}
	c.note(key)
}

func (c *cluster) step() {
	switch c.random.IntN(16) {
	case 0:
		replicas := int32(c.random.IntN(9))
		c.say("%d are wanted", replicas)
		found := c.get(c.pool.Name)
		found.Spec.Replicas = ptr.To(replicas)
		if err := c.c.Update(c.t.Context(), found); err != nil {
			c.t.Fatal(err)
		}
	case 1:
		c.say("another template")
		c.image(c.pool.Name, fmt.Sprintf("app:%d", c.random.IntN(4)))
	case 2:
		c.dieIn = c.random.IntN(5)
		c.say("the operator will die after %d writes", c.dieIn)
	case 3, 4, 5, 6:
		c.happen()
	case 7, 8, 9:
		c.cache.seen += c.random.IntN(len(c.history) - c.cache.seen + 1)
	case 10:
		c.clock.Step(time.Duration(c.random.IntN(60)) * time.Second)
	default:
		c.look()
	}
}

// Whatever an operator's cache has not seen yet, whichever answers it does not get and whenever it dies and another one follows: no worker is
// made beyond those that are wanted and a rollout's surge. When the caches are up to date again there are as many as there should be.
func TestNoCacheMakesAWorkerTooMany(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, rash := range map[string]bool{"one namespace or all": false, "several namespaces": true} {
		t.Run(name, func(t *testing.T) {
			for seed := range *laggingSeeds {
				c := newCluster(t, seed)
				c.rash, c.cache.rash = rash, rash
				for range 120 {
					c.step()
					if t.Failed() {
						t.Fatalf("seed %d:\n%s", seed, c.log.String())
					}
				}
				c.end(seed)
			}
		})
	}
}

// end has everything come to rest.
func (c *cluster) end(seed uint64) {
	c.t.Helper()
	c.say("everything comes to rest")
	for range 200 {
		c.dieIn = -1
		c.cache.seen = len(c.history)
		c.clock.Step(time.Minute)
		before := len(c.history)
		c.look()
		for range 2 * len(c.pods()) {
			c.calm()
		}
		if len(c.history) == before && c.live() == int(c.get(c.pool.Name).DesiredReplicas()) {
			return
		}
	}
	c.t.Fatalf("seed %d: %d workers at the end:\n%s", seed, c.live(), c.log.String())
}

// calm does what kubelets do.
func (c *cluster) calm() {
	c.t.Helper()
	for _, pod := range c.pods() {
		if pod.DeletionTimestamp == nil && pod.Status.Phase != "" {
			continue
		}
		var err error
		if pod.DeletionTimestamp != nil {
			pod.Finalizers = nil
			err = c.c.Update(c.t.Context(), &pod)
		} else {
			running(&pod)
			err = c.c.SubResource("status").Update(c.t.Context(), &pod)
		}
		if err != nil {
			c.t.Fatal(err)
		}
		c.note(client.ObjectKeyFromObject(&pod))
		return
	}
}

// A cache that never shows what was made makes the operator wait, and not make it again.
func TestACacheThatShowsNothingMakesNothingTwice(t *testing.T) {
	c := newCluster(t, 1)
	c.random = rand.New(lucky{}) // no request is cut off
	for range 20 {
		c.look()
		c.clock.Step(time.Minute)
	}
	if got := len(c.pods()); got != 3 {
		t.Fatalf("%d workers, want 3:\n%s", got, c.log.String())
	}
	c.cache.seen = len(c.history)
	c.edit(c.pool.Name, func(p *v1alpha1.WorkerPool) { p.Spec.Replicas = ptr.To[int32](5) })
	c.look()
	if got := len(c.pods()); got != 5 {
		t.Errorf("%d workers when the cache has caught up, want 5:\n%s", got, c.log.String())
	}
}

// lucky is a source of the largest numbers alone.
type lucky struct{}

// Uint64 implements rand.Source.
func (lucky) Uint64() uint64 { return ^uint64(0) }

// A worker that has lost the label of its pool is not made again by an operator that has just begun.
func TestAWorkerWithoutItsLabelIsFoundByTheNextOperator(t *testing.T) {
	c := newCluster(t, 1)
	c.random = rand.New(lucky{})
	c.look()
	stray := c.pods()[0]
	delete(stray.Labels, v1alpha1.LabelPool)
	if err := c.c.Update(t.Context(), &stray); err != nil {
		t.Fatal(err)
	}
	c.note(client.ObjectKeyFromObject(&stray))
	c.begin(len(c.history))
	c.look()
	if got := c.pods(); len(got) != 3 || got[0].Labels[v1alpha1.LabelPool] != "packers" {
		t.Errorf("%d workers, want 3, with their labels:\n%s", len(got), c.log.String())
	}
}

// A cache that still shows a deleted worker does not make the operator remove another one.
func TestADeletedWorkerIsNotCountedAgain(t *testing.T) {
	c := newCluster(t, 1)
	c.random, c.rash, c.cache.rash = rand.New(lucky{}), true, true
	workers := &fakeSidecars{Control: c.site, running: map[types.UID]int32{}}
	c.r.Control = workers
	c.look()
	for range 3 {
		c.calm()
	}
	c.cache.seen = len(c.history)
	first := c.pods()[0].UID
	c.scaleTo(2)
	c.look()
	workers.running[first] = 1 // it would not be chosen again
	c.look()
	if got := c.pods(); len(got) != 2 || got[0].UID == first {
		t.Errorf("%d workers, want the last 2:\n%s", len(got), c.log.String())
	}
}

// moody is the control of workers that hold a job, and may not answer.
type moody struct {
	*site
	silent bool
}

// Status implements Control.
func (m *moody) Status(context.Context, workercontrol.Target) (*protocolv1.WorkerStatus, error) {
	if m.silent {
		return nil, errCut
	}
	return &protocolv1.WorkerStatus{Unsettled: 1, Running: 1}, nil
}

// A worker that was taken back is not missed by a cache that still shows it leave, though it does not answer then.
func TestAWorkerThatWasTakenBackIsNotMissed(t *testing.T) {
	c := newCluster(t, 1)
	c.random, c.rash, c.cache.rash = rand.New(lucky{}), true, true
	workers := &moody{site: c.site}
	c.r.Control = workers
	catchUp := func() { c.cache.seen = len(c.history) }
	scale := func(n int32) { c.edit(c.pool.Name, func(p *v1alpha1.WorkerPool) { p.Spec.Replicas = ptr.To(n) }) }
	c.look()
	catchUp()
	for range 3 {
		c.calm()
	}
	catchUp()
	scale(2)
	c.look()
	catchUp()
	scale(3)
	c.look()
	workers.silent = true
	c.look()
	if got := len(c.pods()); got != 3 {
		t.Errorf("%d workers, want 3:\n%s", got, c.log.String())
	}
}
