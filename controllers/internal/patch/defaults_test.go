package patch

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

func TestTheObjectsThatHoldOnlyDefaults(t *testing.T) {
	var got []string
	for _, object := range slices.Concat(flowDefaults(), poolDefaults(), sourceDefaults()) {
		got = append(got, strings.Join(object.path[1:], "."))
	}
	slices.Sort(got)
	want := []string{"handler.http", "handler.stream", "keys", "queue.local", "results", "runtime.resources", "scaleToZero"}
	if diff := cmp.Diff(want, slices.Compact(got)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestDisownDefaults(t *testing.T) {
	const created, applied = `{".":{},"f:retentionSeconds":{}}`, `{"f:retentionSeconds":{}}`
	for name, tc := range map[string]struct {
		retention   int32
		owned, want string
	}{
		"defaults of a client-side apply": {86400, created, `{".":{}}`},
		"another value stays owned":       {600, created, `{".":{},"f:retentionSeconds":{}}`},
		"a server-side apply has asked":   {86400, applied, applied},
		"nothing is left to disown":       {86400, `{".":{}}`, `{".":{}}`},
	} {
		t.Run(name, func(t *testing.T) {
			wrap := func(results string) string { return `{"f:spec":{"f:results":` + results + `}}` }
			flow := &v1alpha1.WorkPullingFlow{}
			flow.Spec.Results = &v1alpha1.ResultsSpec{RetentionSeconds: tc.retention}
			flow.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: "kubectl", FieldsV1: metav1.NewFieldsV1(wrap(tc.owned))}}
			changed := disownDefaults(flow)
			if got := flow.ManagedFields[0].FieldsV1.GetRawString(); got != wrap(tc.want) || changed != (tc.want != tc.owned) {
				t.Errorf("owns %s, changed %v; want %s", got, changed, wrap(tc.want))
			}
		})
	}
}
