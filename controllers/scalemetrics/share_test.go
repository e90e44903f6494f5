package scalemetrics

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"pgregory.net/rapid"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

func TestPoolsOfOneFlow(t *testing.T) {
	type edit = func(*v1alpha1.WorkerPool)
	preferred := func(p *v1alpha1.WorkerPool) { p.Spec.Autoscaling.Preference = ptr.To[int32](1) }
	overflow := func(p *v1alpha1.WorkerPool) { p.Spec.Autoscaling.Preference = ptr.To[int32](-1) }
	ready := func(p *v1alpha1.WorkerPool) { p.Status.Ready = ptr.To[int32](1) }
	targeted := func(p *v1alpha1.WorkerPool) { p.Spec.Autoscaling.TargetWaitSeconds = 60 }
	full := func(p *v1alpha1.WorkerPool) { p.Spec.Replicas = ptr.To[int32](10) }
	impatient := func(p *v1alpha1.WorkerPool) { p.Spec.Autoscaling.FallbackAfterSeconds = 20 }
	twoFlows := func(p *v1alpha1.WorkerPool) { p.Spec.Flows = []string{"a", "b"} }
	shortDrain := func(p *v1alpha1.WorkerPool) {
		p.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionDrainCoversJobs, Status: metav1.ConditionFalse}}
	}
	shortGrace := func(p *v1alpha1.WorkerPool) {
		shortDrain(p)
		p.Status.Conditions[0].Reason = v1alpha1.ReasonGracePeriodTooShort
	}
	unmet := func(p *v1alpha1.WorkerPool) {
		p.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionScalingActive, Reason: v1alpha1.ReasonWaitTargetUnmet}}
	}
	short := func(workers int32, seconds int) edit {
		return func(p *v1alpha1.WorkerPool) {
			p.Status.Shortage = v1alpha1.WorkerShortage{Since: metav1.NewTime(noon.Add(-time.Duration(seconds) * time.Second)), Workers: &workers}
		}
	}
	between := func(fewest, limit int32) edit {
		return func(p *v1alpha1.WorkerPool) {
			p.Spec.Autoscaling, p.Status.ReplicaRange = v1alpha1.AutoscalingSpec{}, v1alpha1.ReplicaRange{Min: &fewest, Max: &limit}
		}
	}
	for name, c := range map[string]struct {
		x, y    []edit
		waiting int64
		running [2]int
		// prefetched jobs wait at the workers of x.
		prefetched int32
		want       [2]int64
	}{
		"equals share evenly":                 {waiting: 5, want: [2]int64{3, 3}},
		"an equal has ten seconds":            {x: []edit{short(0, 9)}, waiting: 4, want: [2]int64{2, 2}},
		"and then keeps its Pending pods":     {x: []edit{short(0, 10)}, waiting: 4, want: [2]int64{2, 4}},
		"starting workers keep their jobs":    {x: []edit{short(1, 10)}, waiting: 4, want: [2]int64{2, 3}},
		"pools under an HPA hand over too":    {x: []edit{between(1, 9), short(0, 10)}, y: []edit{between(1, 9)}, waiting: 4, want: [2]int64{2, 4}},
		"equals without room share evenly":    {x: []edit{short(0, 10)}, y: []edit{short(0, 10)}, waiting: 4, want: [2]int64{2, 2}},
		"the preferred pool gets everything":  {x: []edit{preferred}, waiting: 4, want: [2]int64{4, 0}},
		"up to its maximum":                   {x: []edit{preferred}, waiting: 4, running: [2]int{9, 0}, want: [2]int64{13, 3}},
		"which its other flows use too":       {x: []edit{preferred, twoFlows}, waiting: 4, want: [2]int64{12, 2}},
		"a wait target lets jobs queue":       {x: []edit{preferred, targeted}, waiting: 40, want: [2]int64{40, 0}},
		"also at the maximum":                 {x: []edit{preferred, targeted, full}, waiting: 40, want: [2]int64{40, 0}},
		"until it is missed":                  {x: []edit{preferred, targeted, full, unmet}, waiting: 40, want: [2]int64{40, 30}},
		"also if its workers hold the queue":  {x: []edit{preferred, targeted, full, unmet}, running: [2]int{10, 0}, prefetched: 7, want: [2]int64{17, 7}},
		"prefetched jobs pass to an equal":    {x: []edit{short(1, 10)}, running: [2]int{1, 0}, prefetched: 7, want: [2]int64{8, 7}},
		"but not while their pool can grow":   {x: []edit{preferred}, running: [2]int{1, 0}, prefetched: 7, want: [2]int64{8, 0}},
		"a full pool takes nothing back":      {x: []edit{preferred, targeted, full, ready}, running: [2]int{10, 2}, want: [2]int64{12, 2}},
		"a node has two minutes":              {x: []edit{preferred, short(0, 119)}, waiting: 4, want: [2]int64{4, 0}},
		"then the demand passes on":           {x: []edit{preferred, short(0, 120)}, waiting: 4, want: [2]int64{4, 4}},
		"or when the user says":               {x: []edit{preferred, impatient, short(1, 20)}, waiting: 4, want: [2]int64{4, 3}},
		"Pending pods stay during a fallback": {x: []edit{preferred, short(0, 900)}, running: [2]int{0, 4}, want: [2]int64{4, 4}},
		"nothing returns to loading workers":  {x: []edit{preferred}, running: [2]int{0, 4}, want: [2]int64{4, 4}},
		"a part returns":                      {x: []edit{preferred, ready, short(1, 5)}, running: [2]int{0, 4}, want: [2]int64{4, 3}},
		"everything returns":                  {x: []edit{preferred, ready}, running: [2]int{0, 4}, want: [2]int64{4, 0}},
		"unless a drain would cut jobs off":   {x: []edit{preferred, ready}, y: []edit{shortDrain}, running: [2]int{0, 4}, want: [2]int64{0, 4}},
		"not if only an eviction would":       {x: []edit{preferred, ready}, y: []edit{shortGrace}, running: [2]int{0, 4}, want: [2]int64{4, 0}},
		"or the workers stay anyway":          {x: []edit{preferred, ready}, y: []edit{between(3, 9)}, running: [2]int{0, 4}, want: [2]int64{1, 3}},
		"a fixed pool overflows at once":      {x: []edit{between(2, 2)}, y: []edit{overflow}, waiting: 3, running: [2]int{2, 0}, want: [2]int64{5, 3}},
		"an only pool keeps all its demand":   {x: []edit{short(0, 900)}, y: []edit{preferred, deleting}, waiting: 40, want: [2]int64{40, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			scaled := []edit{func(p *v1alpha1.WorkerPool) { p.Spec.Autoscaling.MaxReplicas = 10 }}
			s := newStage().reported("a", c.waiting, slices.Concat(holding("x", c.running[0], 1, 1), holding("x", 1, c.prefetched, 0), holding("y", c.running[1], 1, 1))).
				reported("b", 0, holding("x", 8, 1, 1)).
				pool("x", 1, []string{"a"}, slices.Concat(scaled, c.x)...).pool("y", 1, []string{"a"}, slices.Concat(scaled, c.y)...)
			got := s.world.Snapshot()
			if diff := cmp.Diff(c.want, [2]int64{got[poolOf("x")].Desired, got[poolOf("y")].Desired}); diff != "" {
				t.Errorf("desired (-want +got):\n%s", diff)
			}
		})
	}
}

func TestEveryJobIsOfferedToAPoolWithRoom(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var takers []taker
		for _, name := range []string{"v", "w", "x", "y", "z"}[:rapid.IntRange(1, 5).Draw(t, "pools")] {
			held, room := rapid.Int64Range(0, 9).Draw(t, "held"), rapid.Int64Range(0, 9).Draw(t, "room")
			takers = append(takers, taker{
				name: name, preference: rapid.Int32Range(0, 2).Draw(t, "preference"), held: held, movable: rapid.Int64Range(0, held).Draw(t, "movable"),
				roomAmongEquals: room, roomBeforeFallback: room, provenRoom: rapid.Int64Range(0, room).Draw(t, "proven"),
			})
		}
		jobs := rapid.Int64Range(0, 40).Draw(t, "runnable")
		shares := divide(jobs, takers)
		var capacity, slots int64
		for _, p := range takers {
			hasLower := slices.ContainsFunc(takers, func(other taker) bool { return other.preference < p.preference })
			if shares[p.name].outranks != hasLower {
				t.Fatalf("pool %s of %+v has the share %+v", p.name, takers, shares[p.name])
			}
			jobs += p.held
			capacity += p.held + p.roomBeforeFallback
			slots += min(shares[p.name].held+shares[p.name].claimed+shares[p.name].runnable, p.held+p.roomBeforeFallback)
		}
		if slots < min(jobs, capacity) {
			t.Fatalf("%d jobs get %d of %d slots: %+v", jobs, slots, capacity, shares)
		}
	})
}
