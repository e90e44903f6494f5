// Package usermetadata puts the labels and annotations that a flow asks for on its children. It
// records their keys on the child, so that a key which leaves the flow can be removed without
// touching those that other controllers set.
package usermetadata

import (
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
