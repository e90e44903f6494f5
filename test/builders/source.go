package builders

import (
	"github.com/workpulling/workpulling/api/v1alpha1"
)

// Source is a JobSource of a RabbitMQ queue, with every default set. Its URL is in the Secret broker.
func Source(name, namespace, flow string) *v1alpha1.JobSource {
	return &v1alpha1.JobSource{
		TypeMeta: typeMeta(v1alpha1.KindJobSource),
		Name:     name, Namespace: namespace,
		Spec: v1alpha1.JobSourceSpec{
			Flow: flow, RabbitMQ: v1alpha1.RabbitMQSourceSpec{Queue: "jobs"}, Suspend: v1alpha1.SwitchDisabled,
			CredentialsSecretRef: v1alpha1.CredentialsSecretRef{Name: "broker"},
			Runtime:              v1alpha1.SourceRuntimeSpec{UpdatePolicy: v1alpha1.UpdateOnNextRollout},
		},
	}
}
