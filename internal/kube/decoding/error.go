package decoding

import (
	"encoding/json"
	"fmt"
	"maps"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// annotation carries a FieldError from Transport to SpecError. It exists only in memory.
const annotation = "workpulling.dev/unreadable"

// FieldError is a value that its Go type cannot hold.
type FieldError struct {
	// Field is a path, such as spec.template.spec.containers[0].resources.limits[memory].
	Field string
	// Cause names the value and what is expected instead.
	Cause string
}

func (e *FieldError) Error() string { return fmt.Sprintf("%s cannot be read: %s", e.Field, e.Cause) }

// SpecError returns the first value that Transport removed from the spec of object, or nil.
func SpecError(object metav1.Object) *FieldError {
	text, found := object.GetAnnotations()[annotation]
	if !found {
		return nil
	}
	var e *FieldError
	_ = json.Unmarshal([]byte(text), &e) // Transport wrote it
	return e
}

// StoredAnnotations returns the annotations of object as the API server has them.
func StoredAnnotations(object metav1.Object) map[string]string {
	stored := maps.Clone(object.GetAnnotations())
	delete(stored, annotation)
	return stored
}
