package patch

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/config/crd"
)

// A client-side apply of `results: {}` comes to own the defaults that the API server fills in. A later
// server-side apply takes them over and prunes them, because they are not in the file. Kubernetes
// turns an object that it has pruned empty into null, and then refuses it. Defaults that nobody owns
// are not pruned, and that is how a server-side apply leaves them, so the operator disowns them. No
// value changes: a pruned field would get the same default again.

// schema is the part of a CRD's schema that decides about defaults.
type schema struct {
	Default    json.RawMessage   `json:"default"`
	Required   []string          `json:"required"`
	Properties map[string]schema `json:"properties"`
}

// defaulted is an optional object that is valid as {} and then holds only defaults.
type defaulted struct {
	path     []string
	defaults map[string]json.RawMessage
}

var flowDefaults, poolDefaults, sourceDefaults = defaultsOf(crd.WorkPullingFlow), defaultsOf(crd.WorkerPool), defaultsOf(crd.JobSource)

func defaultsOf(definition []byte) func() []defaulted {
	return sync.OnceValue(func() []defaulted {
		var parsed struct {
			Spec struct {
				Versions []struct {
					Schema struct{ OpenAPIV3Schema schema }
				}
			}
		}
		if err := yaml.Unmarshal(definition, &parsed); err != nil {
			panic(err) // the definition is generated and embedded
		}
		return parsed.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties["spec"].defaulted([]string{"spec"})
	})
}

func (s schema) defaulted(path []string) (found []defaulted) {
	defaults := map[string]json.RawMessage{}
	for name, property := range s.Properties {
		if property.Default != nil {
			defaults[name] = property.Default
		}
		if name != "template" {
			found = append(found, property.defaulted(append(slices.Clone(path), name))...)
		}
	}
	// An object with a default of its own gets that in place of null.
	if len(defaults) > 0 && s.Default == nil && len(s.Required) == 0 {
		found = append(found, defaulted{path: path, defaults: defaults})
	}
	return found
}

// disownDefaults edits the managed fields of obj, and reports whether they changed.
func disownDefaults(obj client.Object) (changed bool) {
	var objects []defaulted
	switch obj.(type) {
	case *v1alpha1.WorkPullingFlow:
		objects = flowDefaults()
	case *v1alpha1.WorkerPool:
		objects = poolDefaults()
	case *v1alpha1.JobSource:
		objects = sourceDefaults()
	}
	values := sync.OnceValue(func() (tree map[string]any) {
		text, _ := json.Marshal(obj) // it came from JSON
		_ = json.Unmarshal(text, &tree)
		return tree
	})
	entries := obj.GetManagedFields()
	for i, entry := range entries {
		var owned map[string]any
		if entry.Subresource != "" || entry.FieldsV1 == nil || json.Unmarshal(entry.FieldsV1.GetRawBytes(), &owned) != nil {
			continue
		}
		edited := false
		for _, object := range objects {
			edited = object.disown(owned, values) || edited
		}
		if edited {
			text, _ := json.Marshal(owned)
			entries[i].FieldsV1, changed = metav1.NewFieldsV1(string(text)), true
		}
	}
	return changed
}

// disown removes the fields that have their default from a manager's set, and reports whether it did.
func (d defaulted) disown(owned map[string]any, values func() map[string]any) (removed bool) {
	for _, name := range d.path {
		owned, _ = owned["f:"+name].(map[string]any)
	}
	// "." stands beside fields only for the manager that created the object without server-side
	// apply. The fields of any other manager are those that it really asked for.
	if owned["."] == nil {
		return false
	}
	for name, text := range d.defaults {
		if owned["f:"+name] == nil {
			continue
		}
		var want any
		_ = json.Unmarshal(text, &want)
		value, found, _ := unstructured.NestedFieldNoCopy(values(), append(slices.Clone(d.path), name)...)
		// The Go types omit an empty map.
		if reflect.DeepEqual(value, want) || !found && bytes.Equal(text, []byte("{}")) {
			delete(owned, "f:"+name)
			removed = true
		}
	}
	return removed
}
