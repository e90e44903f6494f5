package accounts

import (
	"context"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/onsi/gomega"
	appsv1 "k8s.io/api/apps/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/events"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

func TestViewersForwardOnlyToPodsWithNothingElse(t *testing.T) {
	always := ptr.To(corev1.ContainerRestartPolicyAlways)
	gateway := []corev1.Container{{Name: runtimeconfig.ContainerGateway}}
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	both := []string{"a-producer-0", "a-producer-1"}
	for name, test := range map[string]struct {
		template corev1.PodSpec
		first    corev1.Pod
		want     []string
	}{
		"no template":            {template: corev1.PodSpec{Containers: gateway}, want: both},
		"an init container":      {template: corev1.PodSpec{Containers: gateway, InitContainers: []corev1.Container{{Name: "chown"}}}, want: both},
		"an app":                 {template: corev1.PodSpec{Containers: []corev1.Container{{Name: "app"}}}},
		"a native sidecar":       {template: corev1.PodSpec{Containers: gateway, InitContainers: []corev1.Container{{Name: "sql", RestartPolicy: always}}}},
		"the node's network":     {template: corev1.PodSpec{Containers: gateway, HostNetwork: true}},
		"an old pod on the node": {first: corev1.Pod{Spec: corev1.PodSpec{HostNetwork: true}}, want: both[1:]},
		"an injected container":  {first: corev1.Pod{Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{Name: "mesh"}}}}, want: both[1:]},
		"an injected sidecar": {
			first: corev1.Pod{Status: corev1.PodStatus{InitContainerStatuses: []corev1.ContainerStatus{{Name: "mesh", State: running}}}}, want: both[1:],
		},
	} {
		t.Run(name, func(t *testing.T) {
			test.first.Name = both[0]
			got := planForwarding([]appsv1.StatefulSet{{
				Name: "a-producer",
				Spec: appsv1.StatefulSetSpec{Replicas: ptr.To[int32](2), Template: corev1.PodTemplateSpec{Spec: test.template}},
			}}, []corev1.Pod{test.first})
			if diff := cmp.Diff([][]string{test.want, nil, both}, [][]string{got[access.Viewer], got[access.Submitter], got[access.Admin]}); diff != "" {
				t.Errorf("the pods of viewer, submitter and admin (-want +got):\n%s", diff)
			}
		})
	}
}

func TestOnlyAChangeOfSharingIsReconciled(t *testing.T) {
	pod := func(role, container string) *corev1.Pod {
		return &corev1.Pod{
			Labels: map[string]string{v1alpha1.LabelRole: role},
			Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{Name: container}}},
		}
	}
	alone, shared := pod(v1alpha1.RoleProducer, runtimeconfig.ContainerGateway), pod(v1alpha1.RoleProducer, "mesh")
	for name, test := range map[string]struct{ got, want bool }{
		"a producer starts":        {sharingChanged.Create(event.CreateEvent{Object: alone}), false},
		"a worker starts":          {sharingChanged.Create(event.CreateEvent{Object: pod(v1alpha1.RoleWorker, "app")}), false},
		"a shared producer starts": {sharingChanged.Create(event.CreateEvent{Object: shared}), true},
		"a shared producer ends":   {sharingChanged.Delete(event.DeleteEvent{Object: shared}), true},
		"it becomes shared":        {sharingChanged.Update(event.UpdateEvent{ObjectOld: alone, ObjectNew: shared}), true},
		"it stays shared":          {sharingChanged.Update(event.UpdateEvent{ObjectOld: shared, ObjectNew: shared}), false},
		"it is no longer shared":   {sharingChanged.Update(event.UpdateEvent{ObjectOld: shared, ObjectNew: alone}), true},
	} {
		if test.got != test.want {
			t.Errorf("%s: reconciled: %t, want %t", name, test.got, test.want)
		}
	}
}

func TestAccountsFollowFlowsAndSpareForeignOnes(t *testing.T) {
	g, ctx := gomega.NewWithT(t), t.Context()
	scheme := runtime.NewScheme()
	g.Expect(errors.Join(clientgoscheme.AddToScheme(scheme), v1alpha1.AddToScheme(scheme))).To(gomega.Succeed())
	flow := &v1alpha1.WorkPullingFlow{Namespace: "shop", Name: "a"}
	foreign := &corev1.ServiceAccount{Namespace: "shop", Name: access.Admin.Name()}
	set := &appsv1.StatefulSet{
		Namespace: "shop", Name: "a-producer", Labels: map[string]string{v1alpha1.LabelRole: v1alpha1.RoleProducer},
	}
	// This operator does not hold the right to forward ports.
	api := fake.NewClientBuilder().WithScheme(scheme).WithObjects(flow, foreign, set).WithInterceptorFuncs(interceptor.Funcs{
		Create: func(ctx context.Context, c client.WithWatch, obj client.Object, options ...client.CreateOption) error {
			if role, ok := obj.(*rbacv1.Role); ok && len(role.Rules) > 1 {
				t.Errorf("the operator tried to grant port-forwards in %s", role.Name)
			}
			if _, ok := obj.(*authorizationv1.SelfSubjectAccessReview); ok {
				return nil // not allowed
			}
			return c.Create(ctx, obj, options...)
		},
	}).Build()
	recorder := events.NewFakeRecorder(1)
	r := &Reconciler{Keeper: children.Keeper{Client: api, Live: api}, Recorder: recorder}
	request := reconcile.Request{Name: "shop"}

	g.Expect(r.Reconcile(ctx, request)).Error().To(gomega.MatchError(gomega.ContainSubstring("belongs to something else")))
	g.Expect(recorder.Events).To(gomega.Receive(gomega.ContainSubstring("AccountRefused The command line cannot use the role workpulling-admin")))
	var bindings rbacv1.RoleBindingList
	g.Expect(api.List(ctx, &bindings)).To(gomega.Succeed())
	g.Expect(bindings.Items).To(gomega.ConsistOf(
		gomega.HaveField("Name", "workpulling-viewer-account"), gomega.HaveField("Name", "workpulling-submitter-account")))

	g.Expect(api.Delete(ctx, flow)).To(gomega.Succeed())
	g.Expect(r.Reconcile(ctx, request)).To(gomega.BeZero())
	var left corev1.ServiceAccountList
	g.Expect(errors.Join(api.List(ctx, &bindings), api.List(ctx, &left))).To(gomega.Succeed())
	g.Expect(bindings.Items).To(gomega.BeEmpty())
	g.Expect(left.Items).To(gomega.ConsistOf(gomega.HaveField("Name", foreign.Name)))
}
