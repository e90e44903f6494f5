// Package usermetadata puts the labels and annotations that users ask for on the operator's objects.
// It records their keys on the object, so that a key which leaves the spec can be removed without
// touching those that other controllers set.
package usermetadata

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// Annotations that list the user's keys, separated by commas.
const (
	labelKeys      = "workpulling.dev/user-labels"
	annotationKeys = "workpulling.dev/user-annotations"
)

// Set replaces the user's labels and annotations on object with those of want, which may be nil.
func Set(object metav1.Object, want *v1alpha1.ObjectMetadata) {
	var desired metav1.ObjectMeta
	if want != nil {
		desired.Annotations = maps.Clone(want.Annotations)
		for key, value := range want.Labels {
			metav1.SetMetaDataLabel(&desired, key, string(value))
		}
		record(&desired, annotationKeys, want.Annotations)
		record(&desired, labelKeys, desired.Labels)
	}
	Prune(object, &desired)
	if len(desired.Annotations) > 0 {
		object.SetLabels(labels.Merge(object.GetLabels(), desired.Labels))
		object.SetAnnotations(labels.Merge(object.GetAnnotations(), desired.Annotations))
	}
}

// Merge returns the entries of general and specific, which wins. Each may be nil.
func Merge(general, specific *v1alpha1.ObjectMetadata) *v1alpha1.ObjectMetadata {
	if general == nil || specific == nil {
		return cmp.Or(specific, general)
	}
	merged := &v1alpha1.ObjectMetadata{Labels: map[string]v1alpha1.LabelValue{}, Annotations: labels.Merge(general.Annotations, specific.Annotations)}
	maps.Copy(merged.Labels, general.Labels)
	maps.Copy(merged.Labels, specific.Labels)
	return merged
}

// Inherit adds the entries of inherited, which may be nil, whose keys object lacks.
func Inherit(object metav1.Object, inherited *v1alpha1.ObjectMetadata) {
	if inherited == nil {
		return
	}
	after := Copy(object)
	for key, value := range inherited.Labels {
		if _, found := after.Labels[key]; !found {
			metav1.SetMetaDataLabel(after, key, string(value))
			recordKey(after, labelKeys, key)
		}
	}
	for key, value := range inherited.Annotations {
		if !metav1.HasAnnotation(*after, key) {
			metav1.SetMetaDataAnnotation(after, key, value)
			recordKey(after, annotationKeys, key)
		}
	}
	object.SetLabels(after.Labels)
	object.SetAnnotations(after.Annotations)
}

// Reinherit replaces the entries that object has inherited, and reports whether that changed it. It
// is for objects, such as running pods, on which Set is not used.
func Reinherit(object metav1.Object, inherited *v1alpha1.ObjectMetadata) bool {
	if recorded := object.GetAnnotations(); inherited == nil && recorded[labelKeys] == "" && recorded[annotationKeys] == "" {
		return false
	}
	after := Copy(object)
	Set(after, nil)
	Inherit(after, inherited)
	if Equal(object, after) {
		return false
	}
	object.SetLabels(after.Labels)
	object.SetAnnotations(after.Annotations)
	return true
}

// Copy returns the labels and annotations of object.
func Copy(object metav1.Object) *metav1.ObjectMeta {
	return &metav1.ObjectMeta{Labels: maps.Clone(object.GetLabels()), Annotations: maps.Clone(object.GetAnnotations())}
}

// Equal reports whether two objects have the same labels and annotations.
func Equal(a, b metav1.Object) bool {
	return maps.Equal(a.GetLabels(), b.GetLabels()) && maps.Equal(a.GetAnnotations(), b.GetAnnotations())
}

func recordKey(object *metav1.ObjectMeta, annotation, key string) {
	keys := append(strings.FieldsFunc(object.Annotations[annotation], func(r rune) bool { return r == ',' }), key)
	slices.Sort(keys)
	metav1.SetMetaDataAnnotation(object, annotation, strings.Join(keys, ","))
}

func record(object *metav1.ObjectMeta, annotation string, entries map[string]string) {
	if len(entries) > 0 {
		metav1.SetMetaDataAnnotation(object, annotation, strings.Join(slices.Sorted(maps.Keys(entries)), ","))
	}
}

// Prune removes the user's labels and annotations that desired lacks from observed, and reports
// whether there were any.
func Prune(observed, desired metav1.Object) bool {
	annotations := observed.GetAnnotations()
	staleLabels := strings.Split(annotations[labelKeys], ",")
	staleAnnotations := append(strings.Split(annotations[annotationKeys], ","), labelKeys, annotationKeys)
	removedLabels := remove(observed.GetLabels(), staleLabels, desired.GetLabels())
	return remove(annotations, staleAnnotations, desired.GetAnnotations()) || removedLabels
}

func remove(entries map[string]string, keys []string, keep map[string]string) bool {
	before := len(entries)
	for _, key := range keys {
		if _, kept := keep[key]; !kept {
			delete(entries, key)
		}
	}
	return len(entries) < before
}
