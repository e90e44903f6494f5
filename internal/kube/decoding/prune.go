package decoding

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

var (
	kinds = map[string]reflect.Type{
		v1alpha1.KindWorkPullingFlow: reflect.TypeFor[v1alpha1.WorkPullingFlow](),
		v1alpha1.KindWorkerPool:      reflect.TypeFor[v1alpha1.WorkerPool](),
		v1alpha1.KindJobSource:       reflect.TypeFor[v1alpha1.JobSource](),
	}
	quantityType = reflect.TypeFor[resource.Quantity]()
	// atomicTypes describes the structs that are kept or removed whole. A condition is one, because
	// the API server would refuse every later status that held a part of it.
	atomicTypes = map[reflect.Type]string{
		quantityType:                          "quantity, such as 500m or 2Gi",
		reflect.TypeFor[intstr.IntOrString](): "32-bit integer or string",
		reflect.TypeFor[metav1.Time]():        "time, such as 2006-01-02T15:04:05Z",
		reflect.TypeFor[metav1.Condition]():   "condition",
	}
	// hugeQuantity matches very long quantities and exponents from 100 up. To parse or compare
	// "1e-999999999", the library computes a number with that many digits.
	hugeQuantity = regexp.MustCompile(`.{100}|[eE][-+]?0*[1-9]\d\d`)
)

// Prune removes the values that cannot be decoded from an unstructured flow, pool or source, and
// returns them, those of the spec first. It leaves other kinds alone.
func Prune(object map[string]any) []FieldError {
	var p pruner
	kind, _ := object["kind"].(string)
	if t, found := kinds[kind]; found {
		p.pruneStruct(object, t, nil)
	}
	return p.removed
}

// pruner walks a JSON value along its Go type. encoding/json cannot do this job: it stops at the
// first error of a custom decoder, and does not say where that was.
type pruner struct{ removed []FieldError }

// prune returns what a t can hold of value, or nil.
func (p *pruner) prune(value any, t reflect.Type, path *field.Path) any {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	expected, atomic := atomicTypes[t]
	object, isObject := value.(map[string]any)
	list, isList := value.([]any)
	_, isString := value.(string)
	switch {
	case isString && t.Kind() == reflect.String:
	case isObject && t.Kind() == reflect.Struct && !atomic:
		p.pruneStruct(object, t, path)
	case isObject && t.Kind() == reflect.Map:
		for _, key := range slices.Sorted(maps.Keys(object)) {
			p.pruneMember(object, key, t.Elem(), path.Key(key))
		}
	case isList && t.Kind() == reflect.Slice:
		for i := range list {
			list[i] = p.prune(list[i], t.Elem(), path.Index(i))
		}
		return slices.DeleteFunc(list, func(item any) bool { return item == nil })
	default:
		text, _ := json.Marshal(value) // it came from JSON
		if t == quantityType && hugeQuantity.Match(text) || json.Unmarshal(text, reflect.New(t).Interface()) != nil {
			cause := fmt.Sprintf("%.40s is not a valid %s", text, cmp.Or(expected, t.Kind().String()))
			p.removed = append(p.removed, FieldError{Field: path.String(), Cause: cause})
			return nil
		}
	}
	return value
}

func (p *pruner) pruneStruct(object map[string]any, t reflect.Type, path *field.Path) {
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous && name == "" {
			p.pruneStruct(object, f.Type, path)
		} else if object[name] != nil {
			p.pruneMember(object, name, f.Type, path.Child(name))
		}
	}
}

func (p *pruner) pruneMember(object map[string]any, key string, t reflect.Type, path *field.Path) {
	object[key] = p.prune(object[key], t, path)
	if object[key] == nil {
		delete(object, key)
	}
}
