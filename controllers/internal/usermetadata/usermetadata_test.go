package usermetadata

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

func TestSetRemovesOnlyWhatItAdded(t *testing.T) {
	type entries = map[string]string
	object := metav1.ObjectMeta{Labels: entries{"foreign": "x"}, Annotations: entries{"foreign": "x"}}
	for i, step := range []struct {
		set                 *v1alpha1.ObjectMetadata
		labels, annotations entries
	}{
		{
			&v1alpha1.ObjectMetadata{Labels: map[string]v1alpha1.LabelValue{"a": "1", "b": ""}, Annotations: entries{"c": "3"}},
			entries{"foreign": "x", "a": "1", "b": ""}, entries{"foreign": "x", "c": "3", labelKeys: "a,b", annotationKeys: "c"},
		},
		{
			&v1alpha1.ObjectMetadata{Labels: map[string]v1alpha1.LabelValue{"a": "2"}},
			entries{"foreign": "x", "a": "2"}, entries{"foreign": "x", labelKeys: "a"},
		},
		{nil, entries{"foreign": "x"}, entries{"foreign": "x"}},
	} {
		Set(&object, step.set)
		if diff := cmp.Diff(metav1.ObjectMeta{Labels: step.labels, Annotations: step.annotations}, object); diff != "" {
			t.Errorf("step %d (-want +got):\n%s", i, diff)
		}
	}
}

func TestReinheritLeavesAnObjectsOwnKeys(t *testing.T) {
	type entries = map[string]string
	object := metav1.ObjectMeta{Labels: entries{"team": "own"}}
	first := &v1alpha1.ObjectMetadata{Labels: map[string]v1alpha1.LabelValue{"team": "shop", "b": "1", "a": ""}, Annotations: entries{"c": "3"}}
	for i, step := range []struct {
		inherited           *v1alpha1.ObjectMetadata
		changed             bool
		labels, annotations entries
	}{
		{first, true, entries{"team": "own", "a": "", "b": "1"}, entries{"c": "3", labelKeys: "a,b", annotationKeys: "c"}},
		{first, false, entries{"team": "own", "a": "", "b": "1"}, entries{"c": "3", labelKeys: "a,b", annotationKeys: "c"}},
		{
			Merge(first, &v1alpha1.ObjectMetadata{Labels: map[string]v1alpha1.LabelValue{"b": "2"}}), true,
			entries{"team": "own", "a": "", "b": "2"}, entries{"c": "3", labelKeys: "a,b", annotationKeys: "c"},
		},
		{nil, true, entries{"team": "own"}, entries{}},
		{nil, false, entries{"team": "own"}, entries{}},
	} {
		if changed := Reinherit(&object, step.inherited); changed != step.changed {
			t.Errorf("step %d: changed is %v", i, changed)
		}
		if diff := cmp.Diff(metav1.ObjectMeta{Labels: step.labels, Annotations: step.annotations}, object); diff != "" {
			t.Errorf("step %d (-want +got):\n%s", i, diff)
		}
	}
}
