package podbuilder

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/settings"
)

// serverCAFile holds caSecretRef's certificates. It lies beside the connection string, because the
// runtime reconnects when a file of that directory changes.
const serverCAFile = runtimeconfig.ReservedPrefix + "server-ca.crt"

// queueVolume holds the user's Secrets, for the runtime alone. No role can read them: kubelet
// mounts them. They are optional, so that the runtime starts without them and says what is missing,
// which a pod that waits for a volume cannot.
func queueVolume(queue v1alpha1.PostgreSQLQueueSpec) corev1.Volume {
	connection, ca := queue.ConnectionSecretRef, queue.CASecretRef
	if ca.Name == "" {
		return corev1.Volume{Name: volumeQueue, Secret: &corev1.SecretVolumeSource{
			SecretName: connection.Name, DefaultMode: ptr.To[int32](0o444), Optional: ptr.To(true),
		}}
	}
	// The authority's private key may be in the same Secret.
	return secretsVolume(volumeQueue, secretFiles(connection.Name),
		secretFiles(ca.Name, corev1.KeyToPath{Key: cmp.Or(ca.Key, settings.DefaultCAKey), Path: serverCAFile}))
}

// secretFiles projects items, or else all keys, of a Secret that may be missing.
func secretFiles(name string, items ...corev1.KeyToPath) corev1.VolumeProjection {
	return corev1.VolumeProjection{Secret: &corev1.SecretProjection{
		Name: name, Items: items, Optional: ptr.To(true),
	}}
}

func secretsVolume(name string, secrets ...corev1.VolumeProjection) corev1.Volume {
	return corev1.Volume{
		Name:      name,
		Projected: &corev1.ProjectedVolumeSource{Sources: secrets, DefaultMode: ptr.To[int32](0o444)},
	}
}

// verifyServer returns the libpq variables that make caSecretRef the default of the connection
// string, which a database operator often writes and the user cannot edit.
func verifyServer(queue v1alpha1.PostgreSQLQueueSpec) []corev1.EnvVar {
	if queue.CASecretRef.Name == "" {
		return nil
	}
	return []corev1.EnvVar{
		{Name: "PGSSLMODE", Value: "verify-full"},
		{Name: "PGSSLROOTCERT", Value: runtimeconfig.QueueDir + "/" + serverCAFile},
	}
}
