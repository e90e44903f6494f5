package connect

import (
	"context"
	"errors"
	"fmt"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/client"
)

var (
	flows               = v1alpha1.GroupVersion.WithResource("workpullingflows")
	pools               = v1alpha1.GroupVersion.WithResource("workerpools")
	namespaces          = corev1.SchemeGroupVersion.WithResource("namespaces")
	configMaps          = corev1.SchemeGroupVersion.WithResource("configmaps")
	serviceAccounts     = corev1.SchemeGroupVersion.WithResource("serviceaccounts")
	roles               = rbacv1.SchemeGroupVersion.WithResource("roles")
	roleBindings        = rbacv1.SchemeGroupVersion.WithResource("rolebindings")
	clusterRoleBindings = rbacv1.SchemeGroupVersion.WithResource("clusterrolebindings")
	selfReviews         = authenticationv1.SchemeGroupVersion.WithResource("selfsubjectreviews")
	selfAccessReviews   = authorizationv1.SchemeGroupVersion.WithResource("selfsubjectaccessreviews")
	localAccessReviews  = authorizationv1.SchemeGroupVersion.WithResource("localsubjectaccessreviews")
)

// reader reads objects into their types. Its errors have the kinds of package client, which decide the exit code.
type reader struct{ client dynamic.Interface }

func (r reader) get(ctx context.Context, resource schema.GroupVersionResource, namespace, name string, into any) error {
	object, err := r.client.Resource(resource).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return classify(fmt.Errorf("reading %s/%s in namespace %s: %w", resource.Resource, name, namespace, err))
	}
	return runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, into)
}

// getIfExists leaves into as it is if there is no such object.
func (r reader) getIfExists(ctx context.Context, resource schema.GroupVersionResource, namespace, name string, into any) error {
	if err := r.get(ctx, resource, namespace, name, into); !errors.Is(err, client.ErrNotFound) {
		return err
	}
	return nil
}

func (r reader) list(ctx context.Context, resource schema.GroupVersionResource, namespace string, into any) error {
	list, err := r.client.Resource(resource).Namespace(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return classify(err)
	}
	return runtime.DefaultUnstructuredConverter.FromUnstructured(list.UnstructuredContent(), into)
}

// bindings lists RoleBindings or ClusterRoleBindings, which have the same fields.
func (r reader) bindings(ctx context.Context, resource schema.GroupVersionResource, namespace string) ([]rbacv1.RoleBinding, error) {
	var typed rbacv1.RoleBindingList
	err := r.list(ctx, resource, namespace, &typed)
	return typed.Items, err
}

// review has the API server fill in the status of a review, which it does not store.
func (r reader) review(ctx context.Context, resource schema.GroupVersionResource, kind, namespace string, review any) error {
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(review)
	if err != nil {
		return err
	}
	object := &unstructured.Unstructured{Object: content}
	object.SetGroupVersionKind(resource.GroupVersion().WithKind(kind))
	answer, err := r.client.Resource(resource).Namespace(namespace).Create(ctx, object, metav1.CreateOptions{})
	if err != nil {
		return classify(fmt.Errorf("creating a %s: %w", kind, err))
	}
	return runtime.DefaultUnstructuredConverter.FromUnstructured(answer.Object, review)
}

// caller returns the user name of the client.
func (r reader) caller(ctx context.Context) (string, error) {
	var review authenticationv1.SelfSubjectReview
	err := r.review(ctx, selfReviews, "SelfSubjectReview", "", &review)
	return review.Status.UserInfo.Username, err
}

// callerMay reports whether the client has all of the rights.
func (r reader) callerMay(ctx context.Context, rights ...authorizationv1.ResourceAttributes) (bool, error) {
	for _, right := range rights {
		review := authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{ResourceAttributes: &right}}
		if err := r.review(ctx, selfAccessReviews, "SelfSubjectAccessReview", "", &review); err != nil || !review.Status.Allowed {
			return false, err
		}
	}
	return true, nil
}

// accountMay asks whether a ServiceAccount has a right.
func (r reader) accountMay(
	ctx context.Context, namespace, name string, right authorizationv1.ResourceAttributes,
) (authorizationv1.SubjectAccessReviewStatus, error) {
	review := authorizationv1.LocalSubjectAccessReview{Namespace: right.Namespace, Spec: authorizationv1.SubjectAccessReviewSpec{
		User:               "system:serviceaccount:" + namespace + ":" + name,
		Groups:             []string{"system:serviceaccounts", "system:serviceaccounts:" + namespace, "system:authenticated"},
		ResourceAttributes: &right,
	}}
	err := r.review(ctx, localAccessReviews, "LocalSubjectAccessReview", right.Namespace, &review)
	return review.Status, err
}

// classified is an error that also matches a kind, without the kind's text.
type classified struct {
	error
	kind error
}

func (e classified) Unwrap() []error { return []error{e.error, e.kind} }

func classify(err error) error {
	switch {
	case apierrors.IsNotFound(err):
		return classified{err, client.ErrNotFound}
	case apierrors.IsForbidden(err), apierrors.IsUnauthorized(err):
		return classified{err, client.ErrForbidden}
	}
	return classified{err, client.ErrUnavailable}
}
