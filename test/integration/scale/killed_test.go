//go:build integration

package scale

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/test/integration/environment"
)

var (
	seed   = flag.Uint64("seed", 1, "of the sequence of edits and kills")
	rounds = flag.Int("rounds", 6, "how often all pools are edited")
)

const (
	mostReplicas = 12
	// killWithin is how long after it has begun to change something an operator is killed, at most.
	killWithin = 150 * time.Millisecond
	// surgeOf is update.maxSurge, its default, in percent.
	surgeOf = 25
)

// An operator is killed over and over while it makes and removes workers, and another one goes on. At no moment does the API server hold more
// live workers of a pool than are wanted, and those of a rollout's surge.
func TestAKilledOperatorMakesNoWorkerTooMany(t *testing.T) {
	random := rand.New(rand.NewPCG(*seed, 5))
	b := newBed(t)
	c := watchWorkers(b)
	// Its successor does not wait for the Lease of one that was killed, which would only give requests on their way more time to arrive.
	begin := func() { b.startOperator("--leader-elect=false") }
	begin()
	b.populate(size{flows: 3, workers: 4, namespaces: 1})
	for _, pool := range b.pools {
		c.want(pool, 4, false)
	}
	kills := 0
	for round := range *rounds {
		for range 1 + random.IntN(3) {
			c.awaitChange(2 * time.Second)
			<-time.After(time.Duration(random.Int64N(int64(killWithin))))
			b.operator.Kill()
			begin()
			kills++
		}
		b.await(fmt.Sprintf("round %d of seed %d", round, *seed), *patience, c.lacks)
		for _, pool := range b.pools {
			b.edit(c, pool, random)
		}
	}
	b.await("the end", *patience, c.lacks)
	made, errs := c.result()
	for _, err := range errs {
		t.Error(err)
	}
	t.Logf("seed %d: %d operators were killed, %d workers made", *seed, kills, made)
}

// edit asks for another number of workers, or for others.
func (b *bed) edit(c *census, key types.NamespacedName, random *rand.Rand) {
	b.t.Helper()
	pool := &v1alpha1.WorkerPool{}
	must(b.t, b.env.Client.Get(b.t.Context(), key, pool))
	before := pool.DeepCopy()
	pool.Spec.Drain.TimeoutSeconds = 5
	rolls := random.IntN(3) == 0
	if rolls {
		pool.Spec.Template.Spec.Containers[0].Image = fmt.Sprintf("example.test/app:%d", random.Uint32())
	} else {
		pool.Spec.Replicas = ptr.To(random.Int32N(mostReplicas + 1))
	}
	c.want(key, int(*pool.Spec.Replicas), rolls)
	must(b.t, b.env.Client.Patch(b.t.Context(), pool, client.MergeFrom(before)))
}

// census counts the live workers of pools, event by event, as the API server orders them.
type census struct {
	*bed
	mu sync.Mutex
	// live are the UIDs of those of each pool.
	live map[string]map[types.UID]bool
	// wanted is how many each pool should have, ceiling how many it may.
	wanted, ceiling map[string]int
	made            int
	errs            []error
	changes         chan struct{}
}

func watchWorkers(b *bed) *census {
	b.t.Helper()
	c := &census{bed: b, live: map[string]map[types.UID]bool{}, wanted: map[string]int{}, ceiling: map[string]int{}, changes: make(chan struct{}, 1)}
	api, err := client.NewWithWatch(b.env.Config, client.Options{Scheme: environment.Scheme()})
	must(b.t, err)
	var none corev1.PodList
	must(b.t, api.List(b.t.Context(), &none))
	watching, err := api.Watch(b.t.Context(), &corev1.PodList{}, &client.ListOptions{Raw: &metav1.ListOptions{ResourceVersion: none.ResourceVersion}})
	must(b.t, err)
	var seeing sync.WaitGroup
	seeing.Go(func() {
		for event := range watching.ResultChan() {
			c.see(event)
		}
	})
	b.t.Cleanup(func() {
		watching.Stop()
		seeing.Wait()
	})
	return c
}

// want says how many workers a pool that is at rest is about to be asked for, and whether others. Until it has them there may be as many as
// before.
func (c *census) want(pool types.NamespacedName, n int, rolls bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ceiling[pool.Name] = max(n, c.wanted[pool.Name])
	if rolls {
		c.ceiling[pool.Name] += (n*surgeOf + 99) / 100
	}
	c.wanted[pool.Name] = n
}

func (c *census) see(event watch.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	pod, ok := event.Object.(*corev1.Pod)
	if !ok {
		c.errs = append(c.errs, fmt.Errorf("the watch ended: %v", event.Object))
		return
	}
	owner := metav1.GetControllerOf(pod)
	if owner == nil || owner.Kind != v1alpha1.KindWorkerPool {
		return
	}
	select {
	case c.changes <- struct{}{}:
	default:
	}
	if c.live[owner.Name] == nil {
		c.live[owner.Name] = map[types.UID]bool{}
	}
	live := c.live[owner.Name]
	before := len(live)
	if _, draining := pod.Annotations[v1alpha1.AnnotationDraining]; event.Type == watch.Deleted || pod.DeletionTimestamp != nil || draining || podhealth.IsTerminal(pod) {
		delete(live, pod.UID)
	} else {
		live[pod.UID] = true
	}
	if event.Type == watch.Added {
		c.made++
	}
	if now := len(live); now > before && now > c.ceiling[owner.Name] {
		c.errs = append(c.errs, fmt.Errorf("pool %s has %d live workers, of at most %d, with pod %s", owner.Name, now, c.ceiling[owner.Name], pod.Name))
	}
}

// awaitChange waits until any worker changes, or for so long.
func (c *census) awaitChange(most time.Duration) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), most)
	defer cancel()
	select {
	case <-c.changes:
	default:
	}
	select {
	case <-c.changes:
	case <-ctx.Done():
	}
}

// lacks says which pool does not have what is wanted.
func (c *census) lacks() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range c.pools {
		var pool v1alpha1.WorkerPool
		if err := c.cache.Get(c.t.Context(), key, &pool); err != nil {
			return err.Error()
		}
		s, want := pool.Status, c.wanted[key.Name]
		settled := s.ObservedGeneration == pool.Generation && s.CurrentRevision == s.UpdateRevision && ptr.Deref(s.Draining, 0) == 0
		if !settled || len(c.live[key.Name]) != want || int(ptr.Deref(s.Ready, 0)) != want || int(ptr.Deref(s.Updated, 0)) != want {
			return fmt.Sprintf("pool %s has %d live workers of %d: %+v", key.Name, len(c.live[key.Name]), want, s)
		}
	}
	return ""
}

func (c *census) result() (made int, errs []error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.made, c.errs
}
