// Package decodingtest generates flows, pools and sources with extreme values, from their CRDs.
package decodingtest

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/workpulling/workpulling/config/crd"
	"github.com/workpulling/workpulling/test/integration/apicases"
)

// Extreme is a small object with one extreme value. The CRD may or may not accept it.
type Extreme struct {
	// Field is the path of the value.
	Field  string
	Object *unstructured.Unstructured
}

// Extremes returns several objects for every number, quantity and time of every kind.
func Extremes(t testing.TB) (all []Extreme) {
	definitions := map[apicases.Base][]byte{apicases.Flow: crd.WorkPullingFlow, apicases.Pool: crd.WorkerPool, apicases.Source: crd.JobSource}
	for _, base := range slices.Sorted(maps.Keys(definitions)) {
		var definition apiextensionsv1.CustomResourceDefinition
		if err := yaml.Unmarshal(definitions[base], &definition); err != nil {
			t.Fatal(err)
		}
		walk(*definition.Spec.Versions[0].Schema.OpenAPIV3Schema, "", func(path string, value any) {
			patch, _ := json.Marshal(value)
			object, err := base.With(string(patch))
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, Extreme{Field: path[1:], Object: object})
		})
	}
	return all
}

func walk(schema apiextensionsv1.JSONSchemaProps, path string, emit func(path string, value any)) {
	var values []any
	switch {
	case schema.XIntOrString:
		values = []any{int64(80808080808), -1, "1e1.5", "1e-999999999", "1e999999999", "1e99", strings.Repeat("9", 200)}
	case schema.Type == "integer":
		values = []any{-1, math.MaxInt32, int64(math.MaxInt64)}
	case schema.Format == "date-time":
		values = []any{"2026-01-02t03:04:05z"}
	case schema.Items != nil:
		walk(*schema.Items.Schema, path+"[0]", func(path string, value any) { emit(path, []any{value}) })
	case schema.AdditionalProperties != nil:
		walk(*schema.AdditionalProperties.Schema, path+"[memory]", func(path string, value any) { emit(path, map[string]any{"memory": value}) })
	}
	for _, value := range values {
		emit(path, value)
	}
	for _, name := range slices.Sorted(maps.Keys(schema.Properties)) {
		walk(schema.Properties[name], path+"."+name, func(path string, value any) {
			object := map[string]any{name: value}
			for _, required := range schema.Required {
				if required != name && schema.Properties[required].Type == "string" && schema.Properties[required].Format == "" {
					object[required] = "orders"
				}
			}
			emit(path, object)
		})
	}
}
