package rollout

import (
	"encoding/json"
	"strings"
	"testing"

	jsonpatch "github.com/evanphx/json-patch/v5"
	"github.com/onsi/gomega"
	appsv1 "k8s.io/api/apps/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
)

func TestUndoRestoresTheAddressAndKeepsOtherHandlerSettings(t *testing.T) {
	for want, tc := range map[string]struct {
		handler v1alpha1.HandlerSpec
		command string
	}{
		`{"port":7000,"path":"/v1","timeoutSeconds":9}`: {
			v1alpha1.HandlerSpec{HTTP: &v1alpha1.HTTPHandlerSpec{Port: 9000, Path: "/v2", TimeoutSeconds: 9}}, "null",
		},
		`{"argv":["old"],"timeoutSeconds":9,"drainSignal":"SIGUSR1"}`: {
			v1alpha1.HandlerSpec{Command: &v1alpha1.CommandHandlerSpec{TimeoutSeconds: 9, DrainSignal: "SIGUSR1"}}, `["old"]`,
		},
	} {
		var to appsv1.ControllerRevision
		to.Data.Raw = []byte(`{"template":{},"flows":[],"command":` + tc.command + `}`)
		to.Annotations = map[string]string{v1alpha1.AnnotationHTTPHandler: `{"port":7000,"path":"/v1"}`}
		patch, err := UndoPatch(&v1alpha1.WorkerPool{Spec: v1alpha1.WorkerPoolSpec{Handler: tc.handler}}, &to)
		if err != nil || !strings.Contains(string(patch), want) {
			t.Errorf("got %s and %v, want %s in it", patch, err, want)
		}
	}
}

func TestUndoRestoresWhetherJobsMaySubmit(t *testing.T) {
	g := gomega.NewWithT(t)
	must := func(data []byte, err error) []byte {
		g.Expect(err).NotTo(gomega.HaveOccurred())
		return data
	}
	poolWith := func(value v1alpha1.Switch) *v1alpha1.WorkerPool {
		pool := &v1alpha1.WorkerPool{ResourceVersion: "1", Spec: v1alpha1.WorkerPoolSpec{Flows: []string{"orders"}, JobsMaySubmit: value}}
		pool.Spec.Template.Spec.Hostname = "worker"
		return pool
	}
	values := []v1alpha1.Switch{"", v1alpha1.SwitchDisabled, v1alpha1.SwitchEnabled}
	for _, earlier := range values {
		for _, now := range values {
			var to appsv1.ControllerRevision
			to.Data.Raw = must(json.Marshal(podbuilder.RevisionOf(poolWith(earlier))))
			patch, err := jsonpatch.DecodePatch(must(UndoPatch(poolWith(now), &to)))
			g.Expect(err).NotTo(gomega.HaveOccurred())
			var undone v1alpha1.WorkerPool
			g.Expect(json.Unmarshal(must(patch.Apply(must(json.Marshal(poolWith(now))))), &undone)).To(gomega.Succeed())
			g.Expect(undone.JobsMaySubmit()).To(gomega.Equal(earlier == v1alpha1.SwitchEnabled), "from %q to %q", now, earlier)
		}
	}
}
