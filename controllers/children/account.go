package children

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// PullSecretsOf returns the image pull secrets of a ServiceAccount, or none if it does not exist.
// The account may be newer than the operator's cache, so pass a live reader.
func PullSecretsOf(ctx context.Context, live client.Reader, namespace, name string) ([]corev1.LocalObjectReference, error) {
	var account corev1.ServiceAccount
	err := live.Get(ctx, client.ObjectKey{Namespace: namespace, Name: name}, &account)
	if client.IgnoreNotFound(err) != nil {
		return nil, fmt.Errorf("reading the pull secrets of ServiceAccount %s: %w", name, err)
	}
	return account.ImagePullSecrets, nil
}
