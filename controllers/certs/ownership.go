package certs

import (
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

var errForeignSecret = &children.NameConflictError{Kind: "Secret", Name: runtimeconfig.TLSSecretName}

// isForeign reports whether a Secret exists and only shares our name, as that of an Ingress may. One
// that holds our entries stays in use without the label, because pods have mounted it.
func isForeign(secret *corev1.Secret) bool {
	for key := range secret.Data {
		if ownsKey(secret, key) {
			return false
		}
	}
	return secret.ResourceVersion != "" && !hasOurLabel(secret)
}

// ownsKey reports whether the operator maintains a key of the Secret.
func ownsKey(secret *corev1.Secret, key string) bool {
	name, _, _ := strings.Cut(key, ".")
	return hasOurLabel(secret) || strings.HasSuffix(name, runtimeconfig.ProducerName("")) || strings.HasSuffix(name, runtimeconfig.WorkerName(""))
}

func hasOurLabel(secret *corev1.Secret) bool {
	return secret.Labels[children.LabelManagedBy] == children.ManagedBy
}
