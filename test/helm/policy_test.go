package helm

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"
)

func TestThePolicyOfWorkerLeases(t *testing.T) {
	configured, err := decode(readFile(t, "config", "admission", "worker_leases.yaml"))
	if err != nil || len(configured) != 2 {
		t.Fatalf("%d objects: %v", len(configured), err)
	}
	want := typed[admissionregistrationv1.ValidatingAdmissionPolicy](t, configured[0])
	for name, r := range releases {
		t.Run(name, func(t *testing.T) {
			objects := slices.DeleteFunc(slices.Clone(render(t, operator, r)), func(o *unstructured.Unstructured) bool {
				return strings.HasSuffix(o.GetName(), ".role-tokens")
			})
			policies, bindings := ofKind(objects, "ValidatingAdmissionPolicy"), ofKind(objects, "ValidatingAdmissionPolicyBinding")
			if len(policies) != 1 || len(bindings) != 1 {
				t.Fatalf("%d policies and %d bindings", len(policies), len(bindings))
			}
			got := typed[admissionregistrationv1.ValidatingAdmissionPolicy](t, policies[0])
			if diff := cmp.Diff(want.Spec, got.Spec); diff != "" {
				t.Errorf("the chart's policy is not that of config/admission; run hack/charts.sh (-configured +chart):\n%s", diff)
			}
			for _, problem := range validation.IsDNS1123Subdomain(got.Name) {
				t.Errorf("%s: %s", got.Name, problem)
			}
			binding := typed[admissionregistrationv1.ValidatingAdmissionPolicyBinding](t, bindings[0])
			if binding.Spec.PolicyName != got.Name {
				t.Errorf("%s is bound, not %s", binding.Spec.PolicyName, got.Name)
			}
			deny := []admissionregistrationv1.ValidationAction{admissionregistrationv1.Deny}
			if diff := cmp.Diff(deny, binding.Spec.ValidationActions); diff != "" {
				t.Errorf("what it does (-want +got):\n%s", diff)
			}
		})
	}
	without := render(t, operator, odd.with(map[string]any{"rbac": withoutAccessRoles["rbac"], "workerLeasePolicy": map[string]any{"enabled": false}}))
	if left := append(ofKind(without, "ValidatingAdmissionPolicy"), ofKind(without, "ValidatingAdmissionPolicyBinding")...); len(left) != 0 {
		t.Errorf("%d objects where the policy is off", len(left))
	}
}

var withoutAccessRoles = map[string]any{"rbac": map[string]any{"accessRoles": false}}

// accessRoles have the same names in every release. A cluster has one release that is not confined.
var accessRoles = []string{"workpulling-viewer", "workpulling-submitter", "workpulling-admin", "workpulling-app", "workpulling-connect"}

func TestAccessRolesAreThoseOfConfig(t *testing.T) {
	objects := render(t, operator, odd)
	names := strings.NewReplacer("workpulling-forwarder", "quite-odd:zx-9-workpulling:forwarder", "workpulling-operator", "zx-9-workpulling",
		"workpulling-system", "quite-odd", "workpulling-role-tokens", "quite-odd.zx-9-workpulling.role-tokens")
	count := 1 // the role that lets admin bind workpulling-connect
	for _, file := range []string{"roles.yaml", "forwarder.yaml", "token_policy.yaml"} {
		configured, err := decode(names.Replace(readFile(t, "config", "access", file)))
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range configured {
			got := find(t, objects, want.GetKind(), want.GetName()).DeepCopy()
			got.SetLabels(nil)
			if count++; !cmp.Equal(want, got) {
				t.Errorf("run hack/charts.sh (-configured +chart):\n%s", cmp.Diff(want, got))
			}
		}
	}
	if without := render(t, operator, odd.with(withoutAccessRoles)); len(without) != len(objects)-count {
		t.Errorf("rbac.accessRoles=false removes %d objects, want %d", len(objects)-len(without), count)
	}
}
