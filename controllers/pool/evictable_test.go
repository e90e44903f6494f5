package pool

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/flowcontrol"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/testkit"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestEvictableFollowsTheJobs(t *testing.T) {
	start := time.Unix(1e9, 0)
	for name, tc := range map[string]struct {
		says Evictable
		// looks are minutes, each with whether the worker had a job then.
		looks map[int]bool
		until int
		want  Evictable
	}{
		"just seen":                 {EvictableNo, nil, 0, EvictableUnsaid},
		"idle for a while":          {EvictableNo, nil, 4, EvictableUnsaid},
		"idle for long":             {EvictableNo, nil, 5, EvictableYes},
		"idle and said so":          {EvictableYes, nil, 90, EvictableUnsaid},
		"busy all the time":         {EvictableNo, every(1, 90), 90, EvictableUnsaid},
		"a job now and then":        {EvictableNo, every(4, 90), 90, EvictableUnsaid},
		"a job now":                 {EvictableYes, map[int]bool{20: true}, 20, EvictableUnsaid},
		"jobs for a minute":         {EvictableYes, map[int]bool{20: true, 21: true}, 21, EvictableNo},
		"a job each quarter":        {EvictableYes, every(15, 90), 90, EvictableUnsaid},
		"the template's own":        {EvictableForeign, nil, 90, EvictableUnsaid},
		"the first job":             {EvictableUnsaid, map[int]bool{1: true}, 1, EvictableNo},
		"of an earlier version":     {EvictableUnsaid, nil, 5, EvictableYes},
		"of an earlier version too": {EvictableUnsaid, every(1, 2), 2, EvictableNo},
	} {
		t.Run(name, func(t *testing.T) {
			var a activity
			for minute := range tc.until + 1 {
				a = a.observe(tc.looks[minute], start.Add(time.Duration(minute)*time.Minute))
			}
			if got := a.evictable(tc.says, tc.looks[tc.until], start.Add(time.Duration(tc.until)*time.Minute)); got != tc.want {
				t.Errorf("it is to say %q, want %q", got, tc.want)
			}
		})
	}
}

// every has a job in each nth minute.
func every(n, minutes int) map[int]bool {
	looks := map[int]bool{}
	for m := 0; m <= minutes; m += n {
		looks[m] = true
	}
	return looks
}

func TestTheBusyAreMarkedFirstAndNoMoreThanTheBudget(t *testing.T) {
	now := time.Unix(1e9, 0)
	s := snapshotOf(5, make1("idle"), make1("longer"), make1("busy"), make1("gone").marked(1), make1("unreported"))
	s.Workers[2].Evictable = EvictableYes
	busy := map[string]bool{"idle": false, "longer": false, "busy": true, "gone": false}
	known := map[string]activity{
		"idle": {lastBusy: now.Add(-6 * time.Minute)}, "longer": {lastBusy: now.Add(-7 * time.Minute)},
		"busy": {lastBusy: now, busySince: now.Add(-time.Hour)}, "gone": {lastBusy: now.Add(-time.Hour)},
	}
	var got []string
	for _, m := range planEvictable(s, busy, known, now, 10) {
		got = append(got, m.Worker.Name+" "+string(m.To))
	}
	if diff := cmp.Diff([]string{"busy false", "longer true", "idle true"}, got); diff != "" {
		t.Errorf("marks (-want +got):\n%s", diff)
	}
	if n := len(planEvictable(s, busy, known, now, 2)); n != 2 {
		t.Errorf("%d marks with a budget of 2", n)
	}
}

func TestAJobIsProtectedBeforeTheAutoscalerCouldCutItOff(t *testing.T) {
	now := time.Unix(1e9, 0)
	for name, tc := range map[string]struct {
		worker *workerBuilder
		grace  int64
		// busyFor is negative for a worker that has been idle for that long.
		busyFor       time.Duration
		current, want Evictable
	}{
		"the autoscaler waits":     {make1("a"), 600, 0, EvictableYes, EvictableUnsaid},
		"it does not":              {make1("a"), 601, 0, EvictableYes, EvictableNo},
		"draining":                 {make1("a").marked(1), 601, 0, EvictableYes, EvictableNo},
		"draining, first job":      {make1("a").marked(1), 150, 0, EvictableUnsaid, EvictableNo},
		"draining, extended job":   {make1("a").marked(1), 150, protectedAfter, EvictableYes, EvictableNo},
		"deleted":                  {make1("a").terminating(), 601, 0, EvictableYes, EvictableNo},
		"ended":                    {make1("a").terminal(), 601, 0, EvictableYes, EvictableUnsaid},
		"protected already":        {make1("a"), 601, 0, EvictableNo, EvictableUnsaid},
		"the template has decided": {make1("a"), 601, 0, EvictableForeign, EvictableUnsaid},
		"idle":                     {make1("a"), 601, -evictableAfter, EvictableNo, EvictableYes},
		"idle and leaving":         {make1("a").marked(1), 601, -evictableAfter, EvictableNo, EvictableUnsaid},
	} {
		t.Run(name, func(t *testing.T) {
			s := observed(snapshotOf(1, tc.worker)).snapshot
			s.Workers[0].Evictable, s.Workers[0].pod.Spec.TerminationGracePeriodSeconds = tc.current, &tc.grace
			busy := tc.busyFor >= 0
			a := activity{}.observe(busy, now.Add(-tc.busyFor.Abs())).observe(busy, now)
			got := EvictableUnsaid
			for _, m := range planEvictable(s, map[string]bool{"a": busy}, map[string]activity{"a": a}, now, 1) {
				got = m.To
			}
			if got != tc.want {
				t.Errorf("the mark is %q, want %q", got, tc.want)
			}
		})
	}
}

// herd is a pool of a thousand bound workers, whose pods are in memory alone.
type herd struct {
	t      *testing.T
	r      *Reconciler
	o      *observation
	clock  *clocktesting.FakeClock
	known  *poolState
	mu     sync.Mutex
	writes int
}

func newHerd(t *testing.T) *herd {
	t.Helper()
	h := &herd{t: t, clock: clocktesting.NewFakeClock(time.Unix(1e9, 0)), known: newStateStore().getOrCreate("pool-uid")}
	workers := make([]*workerBuilder, thousand)
	for i := range workers {
		workers[i] = make1(fmt.Sprintf("uid-%04d", i))
	}
	h.o = observed(snapshotOf(thousand, workers...))
	place := map[string]int{}
	for i, w := range h.o.snapshot.Workers {
		place[w.Name] = i
	}
	c := fake.NewClientBuilder().WithInterceptorFuncs(interceptor.Funcs{
		Patch: func(_ context.Context, _ client.WithWatch, o client.Object, p client.Patch, _ ...client.PatchOption) error {
			body, err := p.Data(o)
			if err != nil {
				return err
			}
			var patch struct{ Metadata metav1.ObjectMeta }
			if err := json.Unmarshal(body, &patch); err != nil {
				return err
			}
			h.mu.Lock()
			defer h.mu.Unlock()
			h.writes++
			h.o.snapshot.Workers[place[o.GetName()]].Evictable = Evictable(patch.Metadata.Annotations[v1alpha1.AnnotationSafeToEvict])
			return nil
		},
	}).Build()
	h.r = &Reconciler{Client: c, Clock: h.clock, SafeToEvict: true}
	return h
}

// minutes lets time pass, with a look every ten seconds at n busy workers, and returns how many writes that took.
func (h *herd) minutes(minutes, n int) int {
	h.t.Helper()
	stats := &protocolv1.FlowStats{}
	for i, w := range h.o.snapshot.Workers {
		bound := &protocolv1.BoundWorker{PodUid: w.UID}
		if i < n {
			bound.InFlight = 1
		}
		stats.Workers = append(stats.Workers, bound)
	}
	h.o.flows[0].stats = flowstats.Snapshot{Connected: true, Stats: stats}
	before := h.writes
	for range minutes * 6 {
		h.clock.Step(10 * time.Second)
		if err := h.r.syncSafeToEvict(h.t.Context(), h.o, h.known, &applyResult{}); err != nil {
			h.t.Fatal(err)
		}
	}
	return h.writes - before
}

func (h *herd) all(value Evictable) {
	h.t.Helper()
	if n := count(h.o.snapshot.Workers, func(w Worker) bool { return w.Evictable == value }); n != thousand {
		h.t.Errorf("%d of %d workers say %q", n, thousand, value)
	}
}

// Nothing is written while a thousand workers stay busy or idle, and at most one a second, after the first 60, when all change at once.
func TestMarkingAThousandWorkersIsBounded(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	h := newHerd(t)
	if n := h.minutes(30, thousand); n != thousand {
		t.Errorf("%d writes to mark a thousand workers of an earlier version", n)
	}
	h.all(EvictableNo)
	if n := h.minutes(60, thousand); n != 0 {
		t.Errorf("%d writes in an hour while all stay busy", n)
	}
	if n, most := h.minutes(10, 0), evictableBurst+300; n == 0 || n > most { // the first five minutes tell nothing
		t.Errorf("%d writes in ten minutes after all became idle, want 1 to %d", n, most)
	}
	h.minutes(20, 0)
	h.all(EvictableYes)
	if n := h.minutes(60, 0); n != 0 {
		t.Errorf("%d writes in an hour while all stay idle", n)
	}
	if n := h.minutes(1, thousand); n != 0 {
		t.Errorf("%d writes for a minute of jobs", n)
	}
	h.minutes(30, thousand)
	h.all(EvictableNo)
	h.o.flows[0].stats.Connected = false
	before := h.writes
	h.clock.Step(time.Hour)
	if err := h.r.syncSafeToEvict(t.Context(), h.o, h.known, &applyResult{}); err != nil || h.writes != before {
		t.Errorf("%d writes while the producer is silent, %v", h.writes-before, err)
	}
	if n := h.minutes(4, 0); n != 0 {
		t.Errorf("%d writes before the workers are known to be idle again", n)
	}
}

func TestIdleWorkersShareOneLimitAndBusyOnesDoNot(t *testing.T) {
	h := newHerd(t)
	const burst = 7
	h.r.idleMarkLimiter = flowcontrol.NewTokenBucketPassiveRateLimiterWithClock(1e-9, burst, h.clock)
	if n := h.minutes(7, 0); n != burst {
		t.Errorf("%d idle workers were marked, want %d", n, burst)
	}
	if n := h.minutes(3, 100); n != 100 {
		t.Errorf("%d busy workers were marked, want 100", n)
	}
}

// What is not known is left as it is, and so is what the template says.
func TestMarksAreLeftWhereNothingIsKnown(t *testing.T) {
	bound := func(connected bool) flowstats.Snapshot {
		return flowstats.Snapshot{Connected: connected, Stats: &protocolv1.FlowStats{Workers: []*protocolv1.BoundWorker{{PodUid: "a", InFlight: 1}}}}
	}
	o := observed(snapshotOf(1, make1("a")))
	if _, complete := o.busyWorkers(); complete {
		t.Error("a producer that never reported makes workers known")
	}
	o.flows[0].stats = bound(false)
	if _, complete := o.busyWorkers(); complete {
		t.Error("a producer that is silent makes workers known")
	}
	o.flows[0].stats = bound(true)
	if busy, complete := o.busyWorkers(); !complete || !busy["a"] || len(busy) != 1 {
		t.Errorf("%v, complete %v", busy, complete)
	}
}

func TestWhatATemplateSaysToAutoscalersIsKept(t *testing.T) {
	pod := &corev1.Pod{}
	pod.Annotations = map[string]string{v1alpha1.AnnotationSafeToEvict: "true"}
	if got := evictableOf(pod); got != EvictableForeign {
		t.Errorf("a template's own annotation is read as %q", got)
	}
	pool := packers()
	pool.Spec.Template.Annotations = map[string]string{podbuilder.AnnotationDoNotDisrupt: "true"}
	if _, patched := evictionAnnotations(pool, EvictableYes)[podbuilder.AnnotationDoNotDisrupt]; patched {
		t.Error("the template's own do-not-disrupt is overwritten")
	}
}

// In any order of jobs, no worker changes more often than once in five minutes and back.
func TestMarksDoNotFlap(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 5))
		var a activity
		says, changed, now := EvictableNo, []time.Time{}, time.Unix(1e9, 0)
		rate := 1 + random.IntN(60)
		for range 5000 {
			now = now.Add(10 * time.Second)
			busy := random.IntN(rate) == 0
			a = a.observe(busy, now)
			if to := a.evictable(says, busy, now); to != EvictableUnsaid {
				says, changed = to, append(changed, now)
			}
		}
		for i := 2; i < len(changed); i++ {
			if again := changed[i].Sub(changed[i-2]); again < evictableAfter {
				t.Fatalf("seed %d: it changes twice in %s", seed, again)
			}
		}
	}
}

func TestAWorkerIsProtectedFromItsFirstJobUntilItIsIdle(t *testing.T) {
	s := newSite(t, packers())
	s.r.SafeToEvict = true
	s.settle("packers")
	report := func(jobs int32) {
		stats := &protocolv1.FlowStats{PodUid: "producer", Epoch: 1, QueueAvailable: true}
		for _, pod := range s.pods() {
			stats.Workers = append(stats.Workers, &protocolv1.BoundWorker{PodUid: string(pod.UID), InFlight: jobs})
		}
		s.r.Stats.Accept(types.NamespacedName{Namespace: "shop", Name: "orders"}, stats)
	}
	want := func(safeToEvict, doNotDisrupt string) {
		t.Helper()
		for _, pod := range s.pods() {
			got := []string{pod.Annotations[v1alpha1.AnnotationSafeToEvict], pod.Annotations[podbuilder.AnnotationDoNotDisrupt]}
			if diff := cmp.Diff([]string{safeToEvict, doNotDisrupt}, got); diff != "" {
				t.Errorf("annotations of worker %s (-want +got):\n%s", pod.Name, diff)
			}
		}
	}
	want("", "")
	report(1)
	s.settle("packers")
	want("false", "true")
	for range 6 {
		report(0)
		s.settle("packers")
		s.clock.Step(time.Minute)
	}
	want("true", "")
	if fmt.Sprint(len(s.pods())) != "2" {
		t.Errorf("%d workers", len(s.pods()))
	}
}
