package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"sigs.k8s.io/yaml"
)

const fieldsIntro = `# API reference: workpulling.dev/v1alpha1

Generated from the CRDs by ` + "`make docs`" + `. ` + "`kubectl explain`" + ` shows the same text. A rule is what the API server
checks beyond type and range, and its refusal also gives the reason. ` + "`kubectl get workpulling`" + ` lists flows, pools and sources.

- A range, such as "1 to 5", stands for an integer.
- The type Metadata has the maps ` + "`labels` and `annotations`" + `, which are added to those of the object.
- The type SecretRef has the required field ` + "`name`" + `, which names the Secret.
- A count in a status is absent while it is not reported.
- For an object in which the operator keeps its own records, only ` + "`kubectl explain`" + ` lists the fields.
`

// operatorRecords are the objects of a status that the operator writes to read them again after a restart.
var operatorRecords = []string{
	"status.brokenReplacements", "status.memory", "status.position", "status.preemption", "status.replicaRange", "status.shortage",
}

// ofKubernetes are the fields whose type is described by Kubernetes.
var ofKubernetes = map[string]string{
	"template":  "PodTemplateSpec",
	"resources": "ResourceRequirements",
}

// defaultSentence matches "Defaults to 1024 (1 KiB)." A test of the API package checks that each default has such a sentence.
var defaultSentence = regexp.MustCompile(`Defaults to (\S+)( \([^)]+\))?\.$`)

// rule is the message of a validation rule, with the path or the name of its field.
type rule struct{ field, message string }

// byName drops the field's parents, so that the rules of a type are equal wherever it is used.
func (r rule) byName() rule { return rule{r.field[strings.LastIndex(r.field, ".")+1:], r.message} }

// fieldsPage is a page with every field of every CRD in a directory.
func fieldsPage(dir string) (string, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.yaml"))
	if err != nil {
		return "", fmt.Errorf("listing %s: %w", dir, err)
	}
	var crds []*apiextensionsv1.CustomResourceDefinition
	var shared []rule
	kinds := map[rule][]string{}
	// The flow comes before the pool and the source, which name it.
	for _, file := range slices.Backward(slices.Sorted(slices.Values(files))) {
		raw, err := os.ReadFile(file)
		if err != nil {
			return "", err
		}
		var crd apiextensionsv1.CustomResourceDefinition
		if err := yaml.UnmarshalStrict(raw, &crd); err != nil {
			return "", fmt.Errorf("parsing %s: %w", file, err)
		}
		crds = append(crds, &crd)
		for _, r := range rulesOf("", *crd.Spec.Versions[0].Schema.OpenAPIV3Schema) {
			r = r.byName()
			kinds[r] = slices.Compact(append(kinds[r], crd.Spec.Names.Kind))
			if len(kinds[r]) > 1 && !slices.Contains(shared, r) {
				shared = append(shared, r)
			}
		}
	}
	var page strings.Builder
	page.WriteString(fieldsIntro)
	for _, crd := range crds {
		if err := writeKind(&page, crd, shared); err != nil {
			return "", fmt.Errorf("%s: %w", crd.Name, err)
		}
	}
	for i, r := range shared {
		if len(kinds[r]) < len(crds) {
			shared[i].message += " (" + strings.Join(kinds[r], ", ") + ")"
		}
	}
	page.WriteString("\n## Shared rules\n\nThese apply to every field above with that name.\n\n")
	writeRules(&page, shared)
	return page.String(), nil
}

func writeKind(page *strings.Builder, crd *apiextensionsv1.CustomResourceDefinition, shared []rule) error {
	schema := crd.Spec.Versions[0].Schema.OpenAPIV3Schema
	kind := crd.Spec.Names.Kind
	fmt.Fprintf(page, "\n## %s\n\n%s\n\nShort name: `%s`.\n", kind, oneLine(schema.Description), crd.Spec.Names.ShortNames[0])
	for _, part := range []string{"spec", "status"} {
		fmt.Fprintf(page, "\n### %s.%s\n\n| field | type | meaning |\n|---|---|---|\n", kind, part)
		if err := writeFields(page, part, schema.Properties[part]); err != nil {
			return err
		}
	}
	fmt.Fprintf(page, "\n### Rules of %s\n\nThe [shared rules](#shared-rules) apply too.\n\n", kind)
	writeRules(page, slices.DeleteFunc(rulesOf("", *schema), func(r rule) bool { return slices.Contains(shared, r.byName()) }))
	return nil
}

func writeFields(page *strings.Builder, path string, schema apiextensionsv1.JSONSchemaProps) error {
	for _, name := range slices.Sorted(maps.Keys(schema.Properties)) {
		field := schema.Properties[name]
		at := path + "." + name
		if field.Description == "" {
			return fmt.Errorf("%s has no description", at)
		}
		if name == "name" && isSecretRef(path) {
			continue
		}
		required := ""
		if slices.Contains(schema.Required, name) {
			required = "Required. "
		}
		text := defaultSentence.ReplaceAllString(withoutName(oneLine(field.Description), name), "Default: `$1`$2.")
		text = strings.TrimSuffix(text, " Absent means not reported.")
		kind := typeOf(name, field)
		fmt.Fprintf(page, "| `%s` | %s | %s%s |\n", at, cell(kind), required, cell(markdown(text)))
		hasFields := kind == "object" || isSecretRef(name)
		if name == "schedules" {
			at += "[]"
			field = *field.Items.Schema
		} else if !hasFields || slices.Contains(operatorRecords, at) {
			continue
		}
		if err := writeFields(page, at, field); err != nil {
			return err
		}
	}
	return nil
}

func isSecretRef(path string) bool { return strings.HasSuffix(path, "SecretRef") }

// typeOf is the type of a field with its range or its values.
func typeOf(name string, field apiextensionsv1.JSONSchemaProps) string {
	if kind, ok := ofKubernetes[name]; ok {
		return kind
	}
	switch {
	case name == "conditions":
		return "list of Condition"
	case isSecretRef(name):
		return "SecretRef"
	case slices.Equal(slices.Sorted(maps.Keys(field.Properties)), []string{"annotations", "labels"}):
		return "Metadata"
	case field.XIntOrString:
		return "number or string"
	case field.Type == "array":
		return "list of " + field.Items.Schema.Type
	case len(field.Enum) > 0:
		values := make([]string, len(field.Enum))
		for i, value := range field.Enum {
			values[i] = strings.Trim(string(value.Raw), `"`)
		}
		return "`" + strings.Join(values, "`, `") + "`"
	case field.Minimum != nil && field.Maximum != nil:
		return fmt.Sprintf("%.0f to %.0f", *field.Minimum, *field.Maximum)
	}
	return field.Type
}

func rulesOf(path string, schema apiextensionsv1.JSONSchemaProps) (rules []rule) {
	for _, validation := range schema.XValidations {
		rules = append(rules, rule{path, withoutReason(validation.Message)})
	}
	for _, name := range slices.Sorted(maps.Keys(schema.Properties)) {
		rules = append(rules, rulesOf(strings.TrimPrefix(path+"."+name, "."), schema.Properties[name])...)
	}
	return rules
}

// withoutReason cuts "x must be y: because z" to its rule. A message that states no rule before its colon stays whole.
func withoutReason(message string) string {
	if statement, _, _ := strings.Cut(message, ": "); strings.Contains(statement, " must ") || strings.Contains(statement, " cannot ") {
		return statement
	}
	return message
}

func writeRules(page *strings.Builder, rules []rule) {
	for _, r := range rules {
		if r.field == "" || r.field == "spec" {
			fmt.Fprintf(page, "- %s\n", r.message) // these messages name their fields
		} else {
			fmt.Fprintf(page, "- `%s`: %s\n", r.field, r.message)
		}
	}
}
