package rollout

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	goruntime "runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/test/builders"
)

// revision is one of the pool of state, of an image.
func revision(t *testing.T, number int64, image, cause string) *appsv1.ControllerRevision {
	t.Helper()
	data, err := json.Marshal(podbuilder.Revision{Template: builders.Template(image), Flows: []string{"orders"}})
	if err != nil {
		t.Fatal(err)
	}
	c := &appsv1.ControllerRevision{
		APIVersion: "apps/v1", Kind: "ControllerRevision",
		Namespace: "shop", Name: fmt.Sprintf("packers-%d", number),
		Labels: map[string]string{v1alpha1.LabelPool: "packers", v1alpha1.LabelRevision: fmt.Sprint(number)},
		OwnerReferences: []metav1.OwnerReference{
			*metav1.NewControllerRef(state(nil), v1alpha1.GroupVersion.WithKind(v1alpha1.KindWorkerPool)),
		},
		Revision: number, Data: runtime.RawExtension{Raw: data},
	}
	if cause != "" {
		c.Annotations = map[string]string{v1alpha1.AnnotationChangeCause: cause}
	}
	return c
}

// site has a pool that asks for revision 3.
func site(t *testing.T, change func(*v1alpha1.WorkerPool)) (Cluster, *fake.FakeDynamicClient) {
	t.Helper()
	scheme := runtime.NewScheme()
	for _, add := range []func(*runtime.Scheme) error{appsv1.AddToScheme, v1alpha1.AddToScheme} {
		if err := add(scheme); err != nil {
			t.Fatal(err)
		}
	}
	pool := state(change)
	pool.Spec.Template, pool.ResourceVersion = builders.Template("app:3"), "7"
	other := revision(t, 9, "other:1", "")
	other.Name, other.OwnerReferences[0].UID = "other-9", "another"
	c := fake.NewSimpleDynamicClient(scheme, pool, other, revision(t, 3, "app:3", "three"), revision(t, 1, "app:1", ""), revision(t, 2, "app:2", "two"))
	return Cluster{Client: c, Namespace: "shop", Clock: clocktesting.NewFakeClock(time.Unix(1e9, 0).UTC())}, c
}

// rewrite changes the pool behind the client's back.
func rewrite(t *testing.T, client *fake.FakeDynamicClient, change func(*v1alpha1.WorkerPool)) {
	t.Helper()
	object, err := client.Tracker().Get(poolResource, "shop", "packers")
	if err != nil {
		t.Fatal(err)
	}
	held, ok := object.(*unstructured.Unstructured)
	if !ok {
		t.Fatalf("the tracker holds a %T", object)
	}
	pool, err := poolOf(held)
	if err != nil {
		t.Fatal(err)
	}
	change(pool)
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(pool)
	if err != nil {
		t.Fatal(err)
	}
	if err := client.Tracker().Update(poolResource, &unstructured.Unstructured{Object: fields}, "shop"); err != nil {
		t.Fatal(err)
	}
}

func image(pool *v1alpha1.WorkerPool) string { return pool.Spec.Template.Spec.Containers[0].Image }

func TestUndo(t *testing.T) {
	for name, tc := range map[string]struct {
		change     func(*v1alpha1.WorkerPool)
		to         int64
		wantImage  string
		wantCause  string
		did, notes string
		wrong      string
	}{
		"the one before":    {wantImage: "app:2", wantCause: "two", did: "goes back to revision 2"},
		"one of them":       {to: 1, wantImage: "app:1", did: "goes back to revision 1"},
		"the newest":        {to: 3, wantImage: "app:3", did: "asks for revision 3 already"},
		"there is none":     {to: 7, wrong: "there is no revision 7; there are 1, 2, 3"},
		"of another's pool": {to: 9, wrong: "there is no revision 9"},
		"paused": {
			change: func(p *v1alpha1.WorkerPool) { p.Spec.Paused = v1alpha1.SwitchEnabled },
			to:     2, wantImage: "app:2", wantCause: "two", did: "goes back", notes: "workpulling rollout resume packers",
		},
		"after two failed revisions": {
			change: func(p *v1alpha1.WorkerPool) {
				p.Status.Fallback.RetryTime.Time, p.Status.LastGoodRevision = time.Unix(1e9, 0), revision(t, 1, "app:1", "").Labels[v1alpha1.LabelRevision]
			},
			wantImage: "app:1", did: "goes back to revision 1",
		},
		"applied": {
			change: func(p *v1alpha1.WorkerPool) {
				p.Annotations = map[string]string{corev1.LastAppliedConfigAnnotation: "{}", v1alpha1.AnnotationChangeCause: "three"}
			},
			to: 1, wantImage: "app:1", did: "goes back", notes: "change your manifest too",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, _ := site(t, tc.change)
			change, err := c.Undo(t.Context(), "packers", tc.to, false)
			if tc.wrong != "" {
				if err == nil || !strings.Contains(err.Error(), tc.wrong) {
					t.Errorf("%v, want %q", err, tc.wrong)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			pool, err := c.Pool(t.Context(), "packers")
			if err != nil {
				t.Fatal(err)
			}
			if image(pool) != tc.wantImage || pool.Annotations[v1alpha1.AnnotationChangeCause] != tc.wantCause {
				t.Errorf("%s because of %q; want %s because of %q", image(pool), pool.Annotations[v1alpha1.AnnotationChangeCause], tc.wantImage, tc.wantCause)
			}
			notes, aboutSettings := strings.CutSuffix(strings.Join(change.Notes, "; "), undoNote)
			if aboutSettings != strings.HasPrefix(tc.did, "goes back") {
				t.Errorf("it says %q, with the notes %q; want the note about settings exactly if it goes back", change.Did, change.Notes)
			}
			if !strings.Contains(change.Did, tc.did) || !strings.Contains(notes, tc.notes) || (notes == "") != (tc.notes == "") {
				t.Errorf("it says %q, with the notes %q", change.Did, notes)
			}
		})
	}
}

func TestUndoNamesTheLastGoodRevision(t *testing.T) {
	const (
		goBack   = " is revision 1, and `workpulling rollout undo packers --to-revision 1 -n shop` goes back to it"
		advice   = "revision 2 is not known to work; the last good one" + goBack
		afterRun = "revision 2 is not known to work; another undo returns to the revision that has just run, and the last good one before that" + goBack
	)
	for name, tc := range map[string]struct {
		current, lastGood string
		tried             []int64
		to                int64
		want              []string
	}{
		"two that never became ready":    {current: "1", lastGood: "1", want: []string{advice, undoNote}},
		"two on a sleeping pool":         {current: "3", lastGood: "1", want: []string{advice, undoNote}},
		"two that failed every job":      {current: "1", lastGood: "3", tried: []int64{1, 2}, want: []string{afterRun, undoNote}},
		"an untried one, then a bad one": {current: "3", lastGood: "3", tried: []int64{1}, want: []string{afterRun, undoNote}},
		"one bad revision":               {current: "2", lastGood: "2", tried: []int64{1}, want: []string{undoNote}},
		"one that was rolled out":        {current: "3", lastGood: "3", tried: []int64{1, 2}, want: []string{undoNote}},
		"none has ever worked":           {current: "1", want: []string{undoNote}},
		"the user's own choice":          {current: "1", lastGood: "1", to: 2, want: []string{undoNote}},
	} {
		t.Run(name, func(t *testing.T) {
			c, client := site(t, func(p *v1alpha1.WorkerPool) {
				p.Status.CurrentRevision, p.Status.LastGoodRevision, p.Status.UpdateRevision = tc.current, tc.lastGood, "3"
			})
			for _, number := range tc.tried {
				patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:"true"}}}`, v1alpha1.AnnotationTried)
				revisions := client.Resource(appsv1.SchemeGroupVersion.WithResource("controllerrevisions")).Namespace("shop")
				if _, err := revisions.Patch(t.Context(), fmt.Sprint("packers-", number), types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
					t.Fatal(err)
				}
			}
			change, err := c.Undo(t.Context(), "packers", tc.to, false)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.want, change.Notes); diff != "" {
				t.Errorf("notes (-want +got):\n%s", diff)
			}
		})
	}
}

// An edit that the operator has not noted yet is what is undone, and not the one before it too.
func TestUndoOfAnEditThatIsNotNoted(t *testing.T) {
	c, client := site(t, nil)
	rewrite(t, client, func(p *v1alpha1.WorkerPool) { p.Spec.Template = builders.Template("app:4") })
	change, err := c.Undo(t.Context(), "packers", 0, false)
	if err != nil || image(change.Pool) != "app:3" {
		t.Errorf("%+v, %v; want app:3 back", change, err)
	}
}

// An autoscaler that writes the pool does not stop an undo; a person who changes the template does.
func TestUndoUnderOtherWriters(t *testing.T) {
	for name, tc := range map[string]struct {
		other func(*v1alpha1.WorkerPool)
		wrong string
	}{
		"an autoscaler": {func(p *v1alpha1.WorkerPool) { p.Spec.Replicas, p.Generation = nil, 9 }, ""},
		"a person":      {func(p *v1alpha1.WorkerPool) { p.Spec.Template = builders.Template("app:4") }, "was changed meanwhile"},
	} {
		t.Run(name, func(t *testing.T) {
			c, client := site(t, nil)
			patches := 0
			client.PrependReactor("patch", "workerpools", func(clienttesting.Action) (bool, runtime.Object, error) {
				patches++
				if patches > 1 {
					return false, nil, nil
				}
				rewrite(t, client, tc.other)
				return true, nil, apierrors.NewConflict(schema.GroupResource{Resource: "workerpools"}, "packers", nil)
			})
			_, err := c.Undo(t.Context(), "packers", 0, false)
			if tc.wrong == "" && err != nil || tc.wrong != "" && (err == nil || !strings.Contains(err.Error(), tc.wrong)) {
				t.Errorf("%v, want %q", err, tc.wrong)
			}
			if want := map[bool]int{true: 2, false: 1}[tc.wrong == ""]; patches != want {
				t.Errorf("%d patches, want %d", patches, want)
			}
		})
	}
}

func TestUndoPatchHasThePrecondition(t *testing.T) {
	pool := state(nil)
	pool.ResourceVersion = "42"
	patch, err := UndoPatch(pool, revision(t, 1, "app:1", ""))
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(patch), `{"op":"replace","path":"/metadata/resourceVersion","value":"42"}`) {
		t.Errorf("patch %s", patch)
	}
	broken := revision(t, 1, "app:1", "")
	broken.Data.Raw = []byte(`{"spec":{}}`)
	if _, err := UndoPatch(pool, broken); err == nil {
		t.Error("a revision without a template makes a patch")
	}
}

func TestUndoRestoresTheCommand(t *testing.T) {
	pool, to := state(nil), revision(t, 1, "app:1", "")
	pool.Spec.Handler = v1alpha1.HandlerSpec{Command: &v1alpha1.CommandHandlerSpec{Argv: []string{"new"}, TimeoutSeconds: 7}, HangPolicy: v1alpha1.HangWait}
	if _, err := UndoPatch(pool, to); err == nil || !strings.Contains(err.Error(), "apply the earlier manifest") {
		t.Errorf("going back to a revision without a command: %v", err)
	}
	to.Data.Raw = []byte(`{"template":{},"flows":["orders"],"command":["old"]}`)
	const want = `"path":"/spec/handler","value":{"command":{"argv":["old"],"timeoutSeconds":7},"hangPolicy":"Wait"}`
	if patch, err := UndoPatch(pool, to); err != nil || !strings.Contains(string(patch), want) {
		t.Errorf("patch %s, %v", patch, err)
	}
}

func TestRestart(t *testing.T) {
	c, _ := site(t, nil)
	if _, err := c.Restart(t.Context(), "packers"); err != nil {
		t.Fatal(err)
	}
	pool, err := c.Pool(t.Context(), "packers")
	if err != nil {
		t.Fatal(err)
	}
	if got := pool.Spec.Template.Annotations[AnnotationRestartedAt]; got != "2001-09-09T01:46:40Z" || image(pool) != "app:3" {
		t.Errorf("restarted at %q, with %s", got, image(pool))
	}
	c, _ = site(t, func(p *v1alpha1.WorkerPool) { p.Spec.Paused = v1alpha1.SwitchEnabled })
	if _, err := c.Restart(t.Context(), "packers"); err == nil || !strings.Contains(err.Error(), "rollout resume packers") {
		t.Errorf("restart of a paused pool: %v", err)
	}
}

func TestPauseAndResume(t *testing.T) {
	c, _ := site(t, nil)
	for _, step := range []struct {
		to   v1alpha1.Switch
		want string
	}{
		{v1alpha1.SwitchEnabled, "paused"},
		{v1alpha1.SwitchEnabled, "already paused"},
		{v1alpha1.SwitchDisabled, "resumed"},
		{v1alpha1.SwitchDisabled, "already resumed"},
	} {
		change, err := c.Pause(t.Context(), "packers", step.to)
		if err != nil {
			t.Fatal(err)
		}
		if change.Did != step.want || change.Pool.Spec.Paused != step.to {
			t.Errorf("%s, and spec.paused %s; want %s", change.Did, change.Pool.Spec.Paused, step.want)
		}
	}
}

func TestHistoryTable(t *testing.T) {
	c, _ := site(t, nil)
	pool, err := c.Pool(t.Context(), "packers")
	if err != nil {
		t.Fatal(err)
	}
	history, err := c.History(t.Context(), pool)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if err := history.Print(&out); err != nil {
		t.Fatal(err)
	}
	want := `REVISION   NAME        FLOWS    IMAGES   CHANGE-CAUSE
1          packers-1   orders   app:1    <none>
2          packers-2   orders   app:2    two
3          packers-3   orders   app:3    three
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("table (-want +got):\n%s", diff)
	}
	if _, err := (History{}).Previous(state(nil)); err == nil || !strings.Contains(err.Error(), "revisionHistoryLimit") {
		t.Errorf("Previous of nothing: %v", err)
	}
	out.Reset()
	if err := Describe(&out, &history[1]); err != nil || !strings.HasPrefix(out.String(), "# revision 2, packers-2\nflows:\n- orders\ntemplate:\n") {
		t.Errorf("%v: %s", err, out.String())
	}
}

func TestErrorsSayWhatToDo(t *testing.T) {
	pools := schema.GroupResource{Group: v1alpha1.GroupVersion.Group, Resource: "workerpools"}
	for name, tc := range map[string]struct {
		err  error
		want string
	}{
		"no such pool": {apierrors.NewNotFound(pools, "packers"), "kubectl get workerpools"},
		"no such kind": {
			&apierrors.StatusError{ErrStatus: metav1.Status{
				Reason: metav1.StatusReasonNotFound, Message: "the server could not find the requested resource", Details: &metav1.StatusDetails{},
			}}, "workpulling-crds",
		},
		"not allowed": {apierrors.NewForbidden(pools, "packers", nil), "administrator"},
		"not known":   {apierrors.NewUnauthorized("who are you"), "log in"},
	} {
		t.Run(name, func(t *testing.T) {
			c, client := site(t, nil)
			client.PrependReactor("get", "workerpools", func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, tc.err })
			if _, err := c.Pool(t.Context(), "packers"); err == nil || !strings.Contains(err.Error(), tc.want) || !strings.Contains(err.Error(), `"packers"`) {
				t.Errorf("%v, want a text with %q", err, tc.want)
			}
		})
	}
}

func TestFollow(t *testing.T) {
	stuck := rolling(metav1.ConditionFalse, v1alpha1.ReasonImagePullFailed, "no such tag")
	for name, tc := range map[string]struct {
		change func(*v1alpha1.WorkerPool)
		how    Following
		// then happens after the first line.
		then    func(c Cluster, update func(func(*v1alpha1.WorkerPool)))
		printed []string
		wrong   string
	}{
		"done at once": {how: Following{Watch: true}, printed: []string{"is rolled out"}},
		"done later": {
			change: stuck, how: Following{Watch: true, Timeout: time.Hour, BlockedFor: time.Minute},
			then: func(_ Cluster, update func(func(*v1alpha1.WorkerPool))) {
				update(func(p *v1alpha1.WorkerPool) { p.Status = state(nil).Status })
			},
			printed: []string{"no such tag", "is rolled out"},
		},
		"one look":   {change: stuck, printed: []string{"no such tag"}},
		"timed out":  {change: stuck, how: Following{Watch: true, Timeout: time.Second}, then: step(time.Minute), printed: []string{"no such tag"}, wrong: "timed out after 1s"},
		"blocked":    {change: stuck, how: Following{Watch: true, BlockedFor: time.Second}, then: step(time.Minute), printed: []string{"no such tag"}, wrong: "did not go on for 1s"},
		"paused":     {change: rolling(metav1.ConditionFalse, v1alpha1.ReasonPaused, "held"), how: Following{Watch: true}, wrong: "held"},
		"not newest": {change: newestIs("3"), how: Following{Watch: true, Revision: 2}, wrong: "the newest revision is 3, and not 2"},
		"newest":     {change: newestIs("3"), how: Following{Watch: true, Revision: 3}, printed: []string{"is rolled out"}},
		"unknown":    {change: newestIs("3"), how: Following{Watch: true, Revision: 8}, wrong: "there is no revision 8"},
	} {
		t.Run(name, func(t *testing.T) {
			c, client := site(t, tc.change)
			lines := make(chan string, 100)
			done := make(chan error, 1)
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			go func() { done <- c.Follow(ctx, "packers", tc.how, writer(func(s string) { lines <- s })) }()
			if tc.then != nil {
				if first := <-lines; !strings.Contains(first, tc.printed[0]) {
					t.Errorf("first it says %q", first)
				}
				tc.printed = tc.printed[1:]
				tc.then(c, func(change func(*v1alpha1.WorkerPool)) { rewrite(t, client, change) })
			}
			err := <-done
			if tc.wrong == "" && err != nil || tc.wrong != "" && (err == nil || !strings.Contains(err.Error(), tc.wrong)) {
				t.Errorf("%v, want %q", err, tc.wrong)
			}
			close(lines)
			var printed []string
			for line := range lines {
				printed = append(printed, line)
			}
			if len(printed) != len(tc.printed) {
				t.Fatalf("it printed %q, want lines with %q", printed, tc.printed)
			}
			for i := range printed {
				if !strings.Contains(printed[i], tc.printed[i]) {
					t.Errorf("it printed %q, want a text with %q", printed[i], tc.printed[i])
				}
			}
		})
	}
}

// What never changes is not waited for: without --timeout that would be for ever.
func TestFollowDoesNotWaitForWhatNeverComes(t *testing.T) {
	forbidden := apierrors.NewForbidden(poolResource.GroupResource(), "", errors.New("no"))
	for name, tc := range map[string]struct {
		react func(*fake.FakeDynamicClient)
		wrong string
	}{
		"deleted before the watch": {func(c *fake.FakeDynamicClient) {
			c.PrependReactor("get", "workerpools", func(clienttesting.Action) (bool, runtime.Object, error) {
				object, err := c.Tracker().Get(poolResource, "shop", "packers")
				return true, object, errors.Join(err, c.Tracker().Delete(poolResource, "shop", "packers"))
			})
		}, "was deleted"},
		"may not list": {func(c *fake.FakeDynamicClient) {
			c.PrependReactor("list", "workerpools", func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, forbidden })
		}, "does not let you"},
		"may not watch": {func(c *fake.FakeDynamicClient) {
			c.PrependWatchReactor("workerpools", func(clienttesting.Action) (bool, watch.Interface, error) { return true, nil, forbidden })
		}, "does not let you"},
	} {
		t.Run(name, func(t *testing.T) {
			c, client := site(t, rolling(metav1.ConditionTrue, v1alpha1.ReasonRollingOut, "goes on"))
			tc.react(client)
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			if err := c.Follow(ctx, "packers", Following{Watch: true}, &bytes.Buffer{}); err == nil || !strings.Contains(err.Error(), tc.wrong) {
				t.Errorf("%v, want %q", err, tc.wrong)
			}
		})
	}
}

func newestIs(revision string) func(*v1alpha1.WorkerPool) {
	return func(p *v1alpha1.WorkerPool) { p.Status.CurrentRevision, p.Status.UpdateRevision = revision, revision }
}

func step(d time.Duration) func(Cluster, func(func(*v1alpha1.WorkerPool))) {
	return func(c Cluster, _ func(func(*v1alpha1.WorkerPool))) {
		fake, ok := c.Clock.(*clocktesting.FakeClock)
		if !ok {
			panic("the clock of these tests is another one")
		}
		for !fake.HasWaiters() { // the line is printed before the timer is set
			goruntime.Gosched()
		}
		fake.Step(d)
	}
}

type writer func(string)

func (w writer) Write(p []byte) (int, error) {
	w(string(p))
	return len(p), nil
}

func TestUndoWarnsOfConflictsWithServerSideApply(t *testing.T) {
	var pool v1alpha1.WorkerPool
	pool.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: "helm", Operation: metav1.ManagedFieldsOperationApply}}
	if got := notes(&pool); len(got) != 1 || !strings.Contains(got[0], "--force-conflicts") {
		t.Errorf("notes: %q", got)
	}
}
