package manifest

import (
	"context"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"
	corev1 "k8s.io/api/core/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/internal/kube/decoding"
)

const (
	kindFlow   = v1alpha1.KindWorkPullingFlow
	kindPool   = v1alpha1.KindWorkerPool
	kindSource = v1alpha1.KindJobSource
)

// entry is one object on its way in.
type entry struct {
	object   map[string]any
	node     *yaml.Node
	document Position
}

// at is where a field of the entry stands.
func (e entry) at(path string) Position {
	return e.document.at(lineOf(e.node, path))
}

func (e entry) errorf(path, format string, args ...any) []error {
	return []error{fmt.Errorf("%s: %s", e.at(path), fmt.Sprintf(format, args...))}
}

// refuse turns what the API server says into errors at their lines.
func (e entry) refuse(id identity, list field.ErrorList) (errs []error) {
	for _, err := range list[:min(len(list), maxErrors+1)] {
		errs = append(errs, fmt.Errorf("%s: %s %s: %w", e.at(err.Field), id.kind, textenc.Shorten(id.name), err))
	}
	return errs
}

// plainTypeErrors rewords the API server's errors about a value's type, which quote the type as if it
// were the value. It leaves one out if another error says what the field takes.
func plainTypeErrors(list field.ErrorList) (plain field.ErrorList) {
	explained := map[string]bool{}
	for _, err := range list {
		if err.Type == field.ErrorTypeNotSupported {
			explained[err.Field] = true
		}
	}
	for _, err := range list {
		_, types, isType := strings.Cut(err.Detail, " in body must be of type ")
		wanted, got, _ := strings.Cut(types, ": ")
		switch {
		case err.Field == "<nil>" && len(plain) > 0: // it repeats an error of a field, without the field
		case !isType:
			plain = append(plain, err)
		case !explained[err.Field]:
			explained[err.Field] = true
			detail := fmt.Sprintf("must be of type %s, not %s", strings.ReplaceAll(wanted, ",", " or "), strings.Trim(got, `"`))
			if strings.Contains(wanted, "string") {
				detail += "; put the value in quotes"
			}
			plain = append(plain, &field.Error{Type: err.Type, Field: err.Field, BadValue: field.OmitValueType{}, Detail: detail})
		}
	}
	return plain
}

// take sorts one object in.
func (l *loader) take(ctx context.Context, e entry) []error {
	apiVersion, _ := e.object["apiVersion"].(string)
	kind, _ := e.object["kind"].(string)
	if apiVersion == "" || kind == "" {
		return e.errorf("", "this is no Kubernetes object: it has no apiVersion or no kind")
	}
	version, err := schema.ParseGroupVersion(apiVersion)
	switch {
	case err != nil:
		return e.errorf("apiVersion", "%v", err)
	case version == v1alpha1.GroupVersion && validators[kind] != nil:
		return l.ours(ctx, e, kind)
	case version.Group == v1alpha1.GroupVersion.Group:
		return e.errorf("kind", "%s of %s is not known to this version: it has %s, %s and %s of %s",
			kind, apiVersion, kindFlow, kindPool, kindSource, v1alpha1.GroupVersion)
	case apiVersion == "v1" && kind == "List":
		return l.items(ctx, e)
	case apiVersion == "v1" && kind == "ConfigMap":
		object := &corev1.ConfigMap{}
		return l.core(e, kind, object, &object.ObjectMeta, func() { l.set.ConfigMaps = append(l.set.ConfigMaps, object) })
	case apiVersion == "v1" && kind == "Secret":
		object := &corev1.Secret{}
		return l.core(e, kind, object, &object.ObjectMeta, func() {
			if object.Data == nil {
				object.Data = map[string][]byte{}
			}
			for key, value := range object.StringData {
				object.Data[key] = []byte(value)
			}
			l.set.Secrets = append(l.set.Secrets, object)
		})
	}
	name, _, _ := unstructured.NestedString(e.object, "metadata", "name")
	l.set.Skipped = append(l.set.Skipped, Skipped{Kind: kind, Name: name, At: e.at("kind")})
	return nil
}

// items takes the objects of a List, as `kubectl get -o yaml` prints it.
func (l *loader) items(ctx context.Context, e entry) (errs []error) {
	items, _ := e.object["items"].([]any)
	nodes, _ := step(e.node, "items")
	for i := 0; i < len(items) && len(errs) <= maxErrors; i++ {
		item := entry{node: &yaml.Node{Line: e.node.Line}, document: e.document}
		if nodes != nil && i < len(nodes.Content) { // an alias or a merge has no nodes for the items
			item.node = nodes.Content[i]
		}
		item.object, _ = items[i].(map[string]any)
		errs = append(errs, l.take(ctx, item)...)
	}
	return errs
}

// ours takes an object of this API.
func (l *loader) ours(ctx context.Context, e entry, kind string) []error {
	if countValues(e.object) > maxValues {
		return e.errorf("kind", "this %s has more than %d values; move long lists to a ConfigMap or a file", kind, maxValues)
	}
	var meta metav1.ObjectMeta
	raw, _ := e.object["metadata"].(map[string]any)
	if err := runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(raw, &meta, true); err != nil {
		return e.errorf("metadata", "%v", err)
	}
	id, errs := l.identify(e, kind, &meta)
	if len(errs) > 0 {
		return errs
	}
	validator, err := validators[kind]()
	if err != nil {
		return []error{err}
	}
	if list := validator.Admit(ctx, e.object, nil); len(list) > 0 {
		return e.refuse(id, plainTypeErrors(list))
	}
	if removed := decoding.Prune(e.object); len(removed) > 0 {
		return e.errorf(removed[0].Field, "%v", &removed[0])
	}
	at := e.at("kind")
	var object metav1.Object
	var keep func()
	switch kind {
	case kindFlow:
		flow := Flow{&v1alpha1.WorkPullingFlow{}, at}
		object, keep = flow.WorkPullingFlow, func() { l.set.Flows = append(l.set.Flows, flow) }
	case kindPool:
		pool := Pool{&v1alpha1.WorkerPool{}, at}
		object, keep = pool.WorkerPool, func() { l.set.Pools = append(l.set.Pools, pool) }
	default:
		source := Source{&v1alpha1.JobSource{}, at}
		object, keep = source.JobSource, func() { l.set.Sources = append(l.set.Sources, source) }
	}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(e.object, object); err != nil {
		return e.errorf("", "%v", err)
	}
	object.SetNamespace(meta.Namespace)
	keep()
	return nil
}

// core takes an object of the core API; keep is called if it is one.
func (l *loader) core(e entry, kind string, into any, meta *metav1.ObjectMeta, keep func()) []error {
	if err := runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(e.object, into, true); err != nil {
		return e.errorf("", "%s: %v", kind, err)
	}
	if _, errs := l.identify(e, kind, meta); len(errs) > 0 {
		return errs
	}
	keep()
	return nil
}

// identify checks the metadata, gives it a namespace, and registers the object.
func (l *loader) identify(e entry, kind string, meta *metav1.ObjectMeta) (identity, []error) {
	if meta.Namespace == "" {
		meta.Namespace = DefaultNamespace
	}
	id := identity{kind, meta.Namespace, meta.Name}
	list := apivalidation.ValidateObjectMeta(meta, true, apivalidation.NameIsDNSSubdomain, field.NewPath("metadata"))
	if len(list) == 0 && meta.Name == "" {
		list = append(list, field.Required(field.NewPath("metadata", "name"), "nobody makes up a name here"))
	}
	if len(list) > 0 {
		return id, e.refuse(id, list)
	}
	if err := l.register(id, e.at("kind")); err != nil {
		return id, []error{err}
	}
	return id, nil
}
