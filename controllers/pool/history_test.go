package pool

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/test/builders"
)

func packers() *v1alpha1.WorkerPool {
	return builders.MakePool("packers", "shop", "orders").Replicas(2).UID("pool-uid").Generation(1).Obj()
}

// history is "number image", the oldest first.
func (s *site) history(pool string) []string {
	s.t.Helper()
	revisions, err := s.r.liveHistory(s.t.Context(), s.get(pool))
	if err != nil {
		s.t.Fatal(err)
	}
	var lines []string
	for _, revision := range revisions {
		var held podbuilder.Revision
		if err := json.Unmarshal(revision.Data.Raw, &held); err != nil {
			s.t.Fatal(err)
		}
		line := []string{string(rune('0' + revision.Revision)), held.Template.Spec.Containers[0].Image}
		if cause := revision.Annotations[v1alpha1.AnnotationChangeCause]; cause != "" {
			line = append(line, cause)
		}
		lines = append(lines, strings.Join(line, " "))
	}
	return lines
}

func (s *site) wantHistory(pool string, want ...string) {
	s.t.Helper()
	if diff := cmp.Diff(want, s.history(pool)); diff != "" {
		s.t.Errorf("history (-want +got):\n%s", diff)
	}
}

func TestHistory(t *testing.T) {
	s := newSite(t, packers())
	s.settle("packers")
	s.wantHistory("packers", "1 example.test/app")
	made := slices.IndexFunc(s.writes, func(w string) bool { return strings.HasPrefix(w, "create *v1.ControllerRevision") })
	first := slices.IndexFunc(s.writes, func(w string) bool { return strings.HasPrefix(w, "create *v1.Pod") })
	if made < 0 || first < made {
		t.Errorf("the revision is made after the first pod of it: %v", s.writes)
	}

	s.edit("packers", func(p *v1alpha1.WorkerPool) {
		p.Annotations = map[string]string{v1alpha1.AnnotationChangeCause: "faster"}
		p.Spec.Template.Spec.Containers[0].Image = "app:2"
	})
	s.settle("packers")
	s.image("packers", "app:3")
	s.settle("packers")
	s.wantHistory("packers", "1 example.test/app", "2 app:2 faster", "3 app:3 faster")

	s.image("packers", "app:2")
	s.settle("packers")
	s.wantHistory("packers", "1 example.test/app", "3 app:3 faster", "4 app:2 faster")

	s.writes = nil
	s.reconcile("packers")
	if len(s.writes) > 0 {
		t.Errorf("written at rest: %v", s.writes)
	}
}

func TestADeletedRevisionComesBack(t *testing.T) {
	s := newSite(t, packers())
	s.settle("packers")
	s.image("packers", "app:2")
	s.settle("packers")
	revisions, err := s.r.liveHistory(t.Context(), s.get("packers"))
	if err != nil {
		t.Fatal(err)
	}
	if err := s.c.Delete(t.Context(), &revisions[1]); err != nil {
		t.Fatal(err)
	}
	before := len(s.pods())
	s.settle("packers")
	s.wantHistory("packers", "1 example.test/app", "2 app:2")
	if len(s.pods()) != before {
		t.Errorf("%d pods, %d before", len(s.pods()), before)
	}
}

// A revision that has lost its labels is in no list.
func TestARevisionGetsItsLabelsBack(t *testing.T) {
	s := newSite(t, packers())
	s.settle("packers")
	revisions, err := s.r.liveHistory(t.Context(), s.get("packers"))
	if err != nil {
		t.Fatal(err)
	}
	revisions[0].Labels = nil
	if err := s.c.Update(t.Context(), &revisions[0]); err != nil {
		t.Fatal(err)
	}
	s.settle("packers")
	s.wantHistory("packers", "1 example.test/app")
}

func TestHistoryIsKeptToItsLimit(t *testing.T) {
	testkit.Long(t)
	for name, tc := range map[string]struct {
		limit *int32
		want  []string
	}{
		"two":  {ptr.To[int32](2), []string{"3 app:3", "4 app:4", "5 app:5"}},
		"none": {ptr.To[int32](0), []string{"5 app:5"}},
		"of a pool from before there was a limit": {nil, []string{"1 example.test/app", "2 app:2", "3 app:3", "4 app:4", "5 app:5"}},
	} {
		t.Run(name, func(t *testing.T) {
			pool := packers()
			pool.Spec.RevisionHistoryLimit = tc.limit
			s := newSite(t, pool)
			s.settle("packers")
			for _, image := range []string{"app:2", "app:3", "app:4", "app:5"} {
				s.image("packers", image)
				s.settle("packers")
			}
			s.wantHistory("packers", tc.want...)
		})
	}
}

func TestTheRevisionsOfWorkersThatAreThereAreKept(t *testing.T) {
	pool := packers()
	pool.Spec.RevisionHistoryLimit = ptr.To[int32](0)
	s := newSite(t, pool)
	s.settle("packers")
	s.edit("packers", func(p *v1alpha1.WorkerPool) {
		p.Spec.Paused = v1alpha1.SwitchEnabled
		p.Spec.Template.Spec.Containers[0].Image = "app:2"
	})
	s.settle("packers")
	s.wantHistory("packers", "1 example.test/app", "2 app:2")
	s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Paused = v1alpha1.SwitchDisabled })
	s.settle("packers")
	s.wantHistory("packers", "2 app:2")
}

// Two templates with one hash are two revisions: no worker is made that could be taken for one of the other, none goes, and a person is told.
func TestACollisionOfHashesIsSaid(t *testing.T) {
	for name, labelled := range map[string]bool{"in the history": true, "past the lists": false} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, packers())
			s.settle("packers")
			s.image("packers", "app:2")
			taken, err := podbuilder.WorkerRevision(s.get("packers"))
			if err != nil {
				t.Fatal(err)
			}
			other, err := revisionOf(packers(), taken)
			if err != nil {
				t.Fatal(err)
			}
			other.Revision = 2
			if !labelled {
				other.Labels = nil
			}
			if err := s.c.Create(t.Context(), other); err != nil {
				t.Fatal(err)
			}
			before := podNames(s.pods())
			s.settle("packers")
			if diff := cmp.Diff(before, podNames(s.pods())); diff != "" {
				t.Errorf("workers (-before +after):\n%s", diff)
			}
			c := meta.FindStatusCondition(s.get("packers").Status.Conditions, v1alpha1.ConditionProgressing)
			if c.Status != "False" || c.Reason != v1alpha1.ReasonRevisionCollision || !strings.Contains(c.Message, "packers-"+taken) {
				t.Errorf("Progressing is %+v", c)
			}
			told := 0
			for len(s.recorder.Events) > 0 {
				if strings.Contains(<-s.recorder.Events, v1alpha1.ReasonRevisionCollision) {
					told++
				}
			}
			if told != 1 {
				t.Errorf("told %d times, want once", told)
			}
			s.image("packers", "app:3")
			s.settle("packers")
			for _, pod := range s.pods() {
				if pod.Spec.Containers[0].Image != "app:3" {
					t.Errorf("after another change worker %s is of %s", pod.Name, pod.Spec.Containers[0].Image)
				}
			}
		})
	}
}

// A cache that is late names no number twice.
func TestNumbersRiseUnderALateCache(t *testing.T) {
	s := newSite(t, packers())
	s.settle("packers")
	late := newSite(t, packers())
	late.settle("packers") // it knows the first revision alone
	s.image("packers", "app:2")
	s.settle("packers")
	s.r.Client = &lateHistory{s.r.Client, late.c}
	s.image("packers", "app:3")
	s.reconcile("packers")
	s.wantHistory("packers", "1 example.test/app", "2 app:2", "3 app:3")
}

func TestNumber(t *testing.T) {
	named := func(numbers map[string]int64) (history []appsv1.ControllerRevision) {
		for name, n := range numbers {
			revision := appsv1.ControllerRevision{
				Revision: n,
				Name:     name,
			}
			history = append(history, revision)
		}
		return history
	}
	for name, tc := range map[string]struct {
		history map[string]int64
		want    int64
	}{
		"the first":      {nil, 1},
		"a new one":      {map[string]int64{"b": 1, "c": 4}, 5},
		"the newest":     {map[string]int64{"a": 4, "c": 3}, 4},
		"one comes back": {map[string]int64{"a": 1, "c": 4}, 5},
		"a tie":          {map[string]int64{"a": 4, "c": 4}, 5},
	} {
		t.Run(name, func(t *testing.T) {
			if got := revisionNumber(named(tc.history), "a"); got != tc.want {
				t.Errorf("number %d, want %d", got, tc.want)
			}
		})
	}
}

func TestSameRevisionIgnoresWhatSaysNothing(t *testing.T) {
	for name, tc := range map[string]struct {
		a, b string
		want bool
	}{
		"order of keys": {`{"a":1,"b":2}`, `{"b":2,"a":1}`, true},
		"empty":         {`{"a":1,"b":{}}`, `{"a":1,"c":null}`, true},
		"value":         {`{"a":1}`, `{"a":2}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := podbuilder.SameRevision([]byte(tc.a), []byte(tc.b)); err != nil || got != tc.want {
				t.Errorf("%v, %v; want %v", got, err, tc.want)
			}
		})
	}
	if _, err := podbuilder.SameRevision([]byte("{"), []byte("{}")); err == nil {
		t.Error("damaged data is the same")
	}
}

func podNames(pods []corev1.Pod) (names []string) {
	for _, p := range pods {
		names = append(names, p.Name)
	}
	return names
}

// lateHistory is a client whose cache shows the revisions of long ago.
type lateHistory struct {
	client.Client
	past client.Client
}

// List implements client.Reader.
func (l *lateHistory) List(ctx context.Context, list client.ObjectList, options ...client.ListOption) error {
	if _, ok := list.(*appsv1.ControllerRevisionList); ok {
		return l.past.List(ctx, list, options...)
	}
	return l.Client.List(ctx, list, options...)
}
