package children

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/test/builders"
)

func TestAdopt(t *testing.T) {
	scheme := runtime.NewScheme()
	if err := errors.Join(corev1.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		edit func(*corev1.ConfigMap)
		// finalizer, if set, holds the deleted flow; stale hides the deletion from the caller.
		finalizer string
		stale     bool
		want      []string
	}{
		"restored":              {want: []string{"anchor", "flow"}},
		"of an earlier release": {edit: func(c *corev1.ConfigMap) { c.ObjectMeta = configMap("flow", "").ObjectMeta }, want: []string{"anchor", "flow"}},
		"a user's":              {edit: func(c *corev1.ConfigMap) { delete(c.Labels, LabelManagedBy) }},
		"another flow's":        {edit: func(c *corev1.ConfigMap) { c.Labels[v1alpha1.LabelFlow] = "another" }},
		"about to be collected": {edit: func(c *corev1.ConfigMap) { c.OwnerReferences = []metav1.OwnerReference{{UID: "gone"}} }, want: []string{"gone"}},
		"foreground deletion":   {finalizer: metav1.FinalizerDeleteDependents, want: []string{"anchor"}},
		"orphan deletion":       {finalizer: metav1.FinalizerOrphanDependents, want: []string{"anchor"}},
		"a stale view":          {finalizer: metav1.FinalizerOrphanDependents, stale: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := builders.MakeFlow("orders", "media").UID("flow")
			seen := b.Obj()
			if tc.finalizer != "" {
				b.DeletedAt(metav1.Now()).Finalizers(tc.finalizer)
			}
			if !tc.stale {
				seen = b.Obj()
			}
			child := &corev1.ConfigMap{Namespace: "media", Name: "x", Labels: map[string]string{
				LabelManagedBy: ManagedBy, v1alpha1.LabelRole: v1alpha1.RoleProducer, v1alpha1.LabelFlow: "orders",
			}}
			if tc.edit != nil {
				tc.edit(child)
			}
			anchor := FlowAnchor(client.ObjectKeyFromObject(seen))
			anchorMap := anchor.configMap(anchorSuffix)
			anchorMap.UID = "anchor"
			c := fake.NewClientBuilder().WithScheme(scheme).WithObjects(b.Obj(), anchorMap, child).Build()
			o, err := Keeper{Client: c, Live: c}.Ownership(t.Context(), seen, anchor)
			if err != nil {
				t.Fatal(err)
			}
			if err := o.Adopt(t.Context(), child); (err != nil) != tc.stale {
				t.Fatalf("Adopt: %v", err)
			}
			var got []string
			for _, ref := range child.OwnerReferences {
				got = append(got, string(ref.UID))
			}
			if diff := cmp.Diff(tc.want, got, cmpopts.SortSlices(func(a, b string) bool { return a < b })); diff != "" {
				t.Errorf("owners (-want +got):\n%s", diff)
			}
		})
	}
}
