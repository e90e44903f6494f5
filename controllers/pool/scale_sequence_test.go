package pool

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

// zeroWorld is a world with one flow, whose producer reports to a real registry, and with a pool that may sleep.
type zeroWorld struct {
	*world
	clock    *clocktesting.FakeClock
	registry *flowstats.Registry
	book     scaleState
	key      types.NamespacedName
	source   observedFlow
	set      bool
	// truth is the flow as it is, told what was reported of it last, silent that nothing is reported.
	truth, told *protocolv1.FlowStats
	silent      bool
	// stirred is when anything last happened to a job that was reported.
	stirred, toldStirred time.Time
	idleSince            map[string]time.Time
	autoscalers          []string
	trap                 string
	said                 string
}

func newZeroWorld(t *testing.T, desired int) *zeroWorld {
	w := &zeroWorld{
		world: newWorld(t, desired), clock: clocktesting.NewFakeClock(time.Unix(0, 0)), set: true, idleSince: map[string]time.Time{},
		key:    types.NamespacedName{Namespace: "shop", Name: "orders"},
		source: observedFlow{name: "orders", flow: builders.MakeFlow("orders", "shop").UID("flow-uid").Obj()},
		truth:  &protocolv1.FlowStats{FlowUid: "flow-uid", PodUid: "p", Session: "s", Epoch: 1, State: runtimeconfig.StateRunning},
	}
	w.stirred = w.clock.Now()
	w.lead()
	return w
}

// lead is another leader, which knows nothing but what is reported to it.
func (w *zeroWorld) lead() {
	w.registry, w.book, w.told = flowstats.NewRegistry(w.clock, time.Second), scaleState{}, nil
	w.report()
}

func (w *zeroWorld) report() {
	if w.silent {
		return
	}
	w.told, _ = proto.Clone(w.truth).(*protocolv1.FlowStats)
	w.toldStirred = w.stirred
	w.registry.Accept(w.key, w.told)
}

// silence ends the stream of reports, or begins it anew.
func (w *zeroWorld) silence(silent bool) {
	w.silent = silent
	if silent {
		w.registry.Disconnect(w.key, w.truth.PodUid)
	}
	w.report()
}

func (w *zeroWorld) stir() {
	w.stirred = w.clock.Now()
	w.report()
}

func (w *zeroWorld) submit(jobs int64) {
	w.truth.BacklogJobs += jobs
	w.truth.AcceptedTotal += uint64(jobs)
	w.stir()
}

// take lets a worker take a job.
func (w *zeroWorld) take() {
	takes := func(p *Worker) bool { return p.live() && p.Work != nil && !p.Work.Cordoned && !p.Work.Draining }
	i := slices.IndexFunc(w.pods, takes)
	if i < 0 || w.truth.BacklogJobs == 0 || w.source.flow.IsSuspended() {
		return
	}
	w.pods[i].Work.InFlight++
	w.truth.BacklogJobs--
	w.truth.InFlight++
	w.stir()
}

// done ends all jobs of a worker.
func (w *zeroWorld) done(p *Worker) {
	if p.Work == nil || p.Work.InFlight == 0 {
		return
	}
	w.truth.InFlight -= int64(p.Work.InFlight)
	w.truth.ConfirmedTotal += uint64(p.Work.InFlight)
	w.finish(p)
	w.idleSince[p.Name] = w.clock.Now()
	w.stir()
}

// die ends a worker, whose jobs wait again.
func (w *zeroWorld) die(p *Worker) {
	if p.Terminating {
		return
	}
	if p.Work != nil {
		w.truth.BacklogJobs += int64(p.Work.InFlight)
		w.truth.InFlight -= int64(p.Work.InFlight)
		w.truth.RedeliveredTotal += uint64(p.Work.InFlight)
	}
	p.Terminal, p.Ready, p.Work = true, false, nil
	w.stir()
}

// pass lets time go by, while the producer reports every five seconds.
func (w *zeroWorld) pass(d time.Duration) {
	for ; d > 0; d -= 5 * time.Second {
		w.clock.Step(min(d, 5*time.Second))
		w.report()
	}
}

func (w *zeroWorld) view() scaleView {
	live, _ := w.registry.Live(w.key)
	return scaleView{
		Enabled: w.set, Replicas: w.spec.Desired, IdleFor: idleFor, Autoscalers: w.autoscalers, WakeBlocker: w.trap,
		Flows: []flowLoad{w.source.load(live, w.clock.Now())}, AwakeFor: w.book.awakeFor(w.spec.Desired, 1, w.clock.Now()), Workers: w.snapshot().Workers,
	}
}

// decide plans between no worker and one, and carries it out.
func (w *zeroWorld) decide() scaleAction {
	for _, p := range w.pods {
		if p.Work != nil {
			if _, found := w.idleSince[p.Name]; !found {
				w.idleSince[p.Name] = w.clock.Now()
			}
			p.Work.Idle = w.clock.Since(w.idleSince[p.Name])
		}
	}
	v := w.view()
	plan := planScale(v)
	if plan.NeedsQuery {
		v.Queried = true
		plan = planScale(v)
	}
	if said := plan.Condition.Reason + ": " + plan.Condition.Message; plan.Action == stay && said != w.said {
		w.said = said
		if plan.Condition.Type != "" {
			w.say("  says %s", said)
		}
	}
	w.judge(plan)
	switch plan.Action {
	case stay, resize:
	case wake:
		w.spec.Desired = 1
		w.say("  wake: %s", plan.Why)
	case sleep:
		w.spec.Desired = 0
		w.say("  sleep: %s", plan.Why)
	}
	return plan.Action
}

// judge holds a move against all that it must never be.
func (w *zeroWorld) judge(plan scalePlan) {
	w.t.Helper()
	if plan.Action == stay {
		return
	}
	if !w.set || w.told == nil {
		w.t.Errorf("%s without being asked, or told anything", plan.Action)
		return
	}
	switch plan.Action {
	case stay:
	case resize:
		w.t.Errorf("resizes to %d without spec.autoscaling", plan.To)
	case wake:
		if w.spec.Desired != 0 || w.told.BacklogJobs == 0 || w.source.flow.IsSuspended() {
			w.t.Errorf("wakes at %d, with %d jobs", w.spec.Desired, w.told.BacklogJobs)
		}
	case sleep:
		if w.spec.Desired != 1 || w.told.BacklogJobs+w.told.InFlight > 0 || len(w.autoscalers) > 0 || w.trap != "" {
			w.t.Errorf("sleeps at %d, with %d jobs waiting and %d in flight", w.spec.Desired, w.told.BacklogJobs, w.told.InFlight)
		}
		if w.clock.Since(w.toldStirred) < idleFor {
			w.t.Errorf("sleeps %s after something happened", w.clock.Since(w.toldStirred))
		}
		for _, p := range w.pods {
			if p.Work != nil && p.Work.InFlight > 0 && !p.Terminating {
				w.t.Errorf("sleeps while %s runs", p.Name)
			}
		}
	}
}

// settle decides, reconciles and lets pods start and go until nothing changes.
func (w *zeroWorld) settle() {
	for range 50 {
		before := fmt.Sprint(w.spec.Desired, w.snapshot().Workers)
		w.decide()
		w.reconcile()
		for _, p := range append([]*Worker(nil), w.pods...) {
			w.kubelet(p)
		}
		if before == fmt.Sprint(w.spec.Desired, w.snapshot().Workers) {
			return
		}
	}
	w.t.Fatal("it does not settle")
}

func (w *zeroWorld) act(title string, do func()) {
	w.say("%s", title)
	do()
	w.settle()
	t := w.snapshot().countWorkers()
	w.say("  = replicas %d, %d live, %d leaving", w.spec.Desired, t.live, t.leaving)
}

// TestZeroSequences are stories, to be read in testdata.
func TestZeroSequences(t *testing.T) {
	nothing := func() {}
	stories := map[string]func(*zeroWorld){
		"zero-wake": func(w *zeroWorld) {
			w.act("asleep", nothing)
			w.act("two jobs come", func() { w.submit(2) })
			w.act("the worker takes both", func() { w.take(); w.take() })
			w.act("it runs them for an hour", func() { w.pass(time.Hour) })
			w.act("it has done them", func() { w.done(w.pod("pod-01")) })
			w.act("four minutes later", func() { w.pass(4 * time.Minute) })
			w.act("a job comes and goes between two reports", func() {
				w.truth.AcceptedTotal++
				w.truth.ConfirmedTotal++
				w.stir()
			})
			w.act("another four minutes later", func() { w.pass(4 * time.Minute) })
			w.act("and another minute", func() { w.pass(time.Minute) })
		},
		"zero-leader": func(w *zeroWorld) {
			w.spec.Desired = 1
			w.act("one worker", nothing)
			w.act("another leader after four minutes", func() { w.pass(4 * time.Minute); w.lead() })
			w.act("four minutes later", func() { w.pass(4 * time.Minute) })
			w.act("another minute later", func() { w.pass(time.Minute) })
			w.act("a leader that finds a job waiting", func() {
				w.silence(true)
				w.submit(1)
				w.silent = false
				w.lead()
			})
		},
		"zero-burst": func(w *zeroWorld) {
			w.spec.Desired = 1
			w.act("one worker", nothing)
			w.act("the worker takes one of three jobs in the moment in which the pool goes to zero", func() {
				w.pass(idleFor)
				w.decide()
				w.submit(3)
				w.take()
				w.reconcile()
			})
			w.act("it takes the others, and a person sets the pool to zero", func() {
				w.take()
				w.take()
				w.spec.Desired = 0
			})
			w.act("more come", func() { w.submit(5) })
		},
		"zero-autoscaler": func(w *zeroWorld) {
			w.autoscalers = []string{"packers"}
			w.spec.Desired = 2
			w.act("two workers", nothing)
			w.act("the autoscaler wants one, and an hour goes by", func() { w.spec.Desired = 1; w.pass(time.Hour) })
			w.act("the autoscaler wants none", func() { w.spec.Desired = 0 })
			w.act("a job comes", func() { w.submit(1) })
			w.act("the autoscaler wants three", func() { w.spec.Desired = 3 })
			w.act("the autoscaler is gone", func() { w.autoscalers = nil })
		},
		"zero-unknown": func(w *zeroWorld) {
			w.spec.Desired = 1
			w.act("one worker", nothing)
			w.act("the producer goes silent for an hour", func() { w.silence(true); w.pass(time.Hour) })
			w.act("it is back, and loads its queue", func() {
				w.truth.PodUid, w.truth.Session, w.truth.State = "q", "", runtimeconfig.StateLoading
				w.silence(false)
			})
			w.act("it has loaded it", func() { w.truth.Session, w.truth.Epoch, w.truth.State = "t", 2, runtimeconfig.StateRunning; w.report() })
			w.act("the worker does not answer five minutes later", func() { w.pass(idleFor); w.pod("pod-01").Work = nil })
			w.act("it does", func() { w.pod("pod-01").Work = &Work{} })
			w.act("the producer goes silent while a job comes", func() { w.silence(true); w.submit(1) })
			w.act("it is back", func() { w.silence(false) })
		},
		"zero-refused": func(w *zeroWorld) {
			w.spec.Desired, w.trap = 1, `ServiceAccount "default" of the workers may submit to flow "orders"`
			w.act("one worker", nothing)
			w.act("an hour later", func() { w.pass(time.Hour) })
			w.act("a person sets the pool to zero", func() { w.spec.Desired = 0 })
			w.act("a job comes", func() { w.submit(1) })
		},
		"zero-person": func(w *zeroWorld) {
			w.set = false
			w.act("without scaleToZero", nothing)
			w.act("jobs come", func() { w.submit(3) })
			w.act("one worker, idle for an hour", func() {
				w.truth.BacklogJobs = 0
				w.stir()
				w.spec.Desired = 1
				w.pass(time.Hour)
			})
			w.act("scaleToZero is set", func() { w.set = true })
			w.act("five minutes later", func() { w.pass(idleFor) })
			w.act("a person wants two", func() { w.spec.Desired = 2 })
			w.act("an hour later", func() { w.pass(time.Hour) })
		},
	}
	for name, story := range stories {
		t.Run(name, func(t *testing.T) {
			w := newZeroWorld(t, 0)
			story(w)
			tells(t, name, w.log.String())
		})
	}
}

// TestZeroInRandomOrder lets everything happen in any order. No move is ever wrong, none is taken twice, and in the end the pool sleeps, and
// wakes.
func TestZeroInRandomOrder(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	moves := map[scaleAction]int{}
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 11))
		w := newZeroWorld(t, random.IntN(3))
		for range 300 {
			w.event(random)
			before := w.spec.Desired
			move := w.decide()
			moves[move]++
			if move != stay && w.decide() != stay {
				t.Errorf("after %s from %d it moves again at once", move, before)
			}
			if t.Failed() {
				t.Fatalf("seed %d:\n%s", seed, w.log.String())
			}
		}
		w.comeToRest(seed)
	}
	if moves[wake] < 250 || moves[sleep] < 50 {
		t.Errorf("only %d times awake and %d asleep: the replay shows little", moves[wake], moves[sleep])
	}
}

func (w *zeroWorld) event(random *rand.Rand) {
	switch random.IntN(24) {
	case 0:
		w.submit(int64(1 + random.IntN(3)))
	case 1, 2, 3:
		w.take()
	case 4, 5, 6:
		for _, p := range w.pods {
			w.done(p)
		}
	case 7:
		w.silence(random.IntN(3) == 0)
	case 8:
		w.silent = random.IntN(4) == 0 // it hangs, and its stream stays open
		w.report()
	case 9:
		if w.autoscalers = nil; random.IntN(4) == 0 {
			w.autoscalers = []string{"x"}
		}
	case 10:
		if w.trap = ""; random.IntN(4) == 0 {
			w.trap = "the workers may submit"
		}
	case 11:
		w.spec.Desired = random.IntN(3)
	case 12:
		w.set = random.IntN(4) > 0
	case 13:
		w.lead()
	case 14:
		if w.source.flow.Spec.Suspend = v1alpha1.SwitchDisabled; random.IntN(4) == 0 {
			w.source.flow.Spec.Suspend = v1alpha1.SwitchEnabled
		}
	case 15:
		if len(w.pods) > 0 && random.IntN(3) == 0 {
			w.die(w.pods[random.IntN(len(w.pods))])
		}
	case 16, 17, 18:
		w.pass(time.Duration(random.Int64N(int64(2 * idleFor))))
	default:
		w.reconcile()
		for _, p := range append([]*Worker(nil), w.pods...) {
			w.kubelet(p)
		}
	}
}

// comeToRest lets everything be well, and expects the pool to sleep and to wake.
func (w *zeroWorld) comeToRest(seed uint64) {
	w.t.Helper()
	w.set, w.autoscalers, w.trap, w.source.flow.Spec.Suspend = true, nil, "", v1alpha1.SwitchDisabled
	w.spec.Desired = 1
	w.silence(false)
	for range 100 {
		w.settle()
		w.take()
		for _, p := range w.pods {
			w.done(p)
		}
	}
	for range 3 {
		w.pass(idleFor)
		w.settle()
	}
	if w.spec.Desired != 0 || len(w.pods) != 0 {
		w.t.Fatalf("seed %d: it does not sleep: %+v\n%s", seed, w.view(), w.log.String())
	}
	w.submit(1)
	w.settle()
	if w.spec.Desired != 1 || count(w.snapshot().Workers, Worker.live) != 1 {
		w.t.Fatalf("seed %d: it does not wake: %+v\n%s", seed, w.view(), w.log.String())
	}
}
