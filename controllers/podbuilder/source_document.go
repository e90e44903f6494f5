package podbuilder

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// SourceDocument is what the pod of source reads. It names the flow's producer by its Service.
func SourceDocument(source *v1alpha1.JobSource) runtimeconfig.Source {
	spec := &source.Spec
	host := runtimeconfig.ProducerHost(spec.Flow, source.Namespace)
	doc := runtimeconfig.Source{
		Namespace: source.Namespace, Name: source.Name, Flow: spec.Flow,
		ProducerAddress: fmt.Sprintf("%s:%d", host, runtimeconfig.PortTransport), ProducerHost: host,
		Suspended:          source.IsSuspended(),
		CredentialsSecret:  spec.CredentialsSecretRef.Name,
		CASecret:           spec.CASecretRef.Name,
		ClientSecret:       spec.ClientCertificateSecretRef.Name,
		DefaultContentType: spec.DefaultContentType,
	}
	switch source.Type() {
	case v1alpha1.SourceSQS:
		doc.SQS = &runtimeconfig.SQSSource{QueueURL: spec.SQS.QueueURL, Region: spec.SQS.Region, Endpoint: spec.SQS.Endpoint}
	case v1alpha1.SourceRabbitMQ:
		doc.RabbitMQ = &runtimeconfig.RabbitMQSource{
			URL: spec.RabbitMQ.URL, Queue: spec.RabbitMQ.Queue, RunRepeatedIDs: spec.RabbitMQ.RepeatedIDs != v1alpha1.RepeatedIDsSkip,
		}
	case v1alpha1.SourceJetStream:
		doc.JetStream = &runtimeconfig.JetStreamSource{
			URL: spec.JetStream.URL, Stream: spec.JetStream.Stream, Consumer: spec.JetStream.Consumer, Subjects: spec.JetStream.Subjects,
			Start: string(spec.JetStream.Start),
		}
	case v1alpha1.SourcePostgreSQL:
		table := ptr.Deref(spec.PostgreSQL, v1alpha1.PostgreSQLSourceSpec{})
		doc.PostgreSQL = &runtimeconfig.PostgreSQLSource{Schema: table.Schema, Table: table.Table}
	}
	return doc
}

// SourceServiceAccount is the account that the pod of source runs as: the template's, or its own.
func SourceServiceAccount(source *v1alpha1.JobSource) string {
	if t := source.Spec.Template; t != nil && t.Spec.ServiceAccountName != "" {
		return t.Spec.ServiceAccountName
	}
	return runtimeconfig.SourceName(source.Name)
}

// ProducerSources picks the sources that the producer of flow admits, sorted by name. A Memory flow
// admits none, because a source acknowledges what the flow has stored.
func ProducerSources(flow *v1alpha1.WorkPullingFlow, sources []v1alpha1.JobSource) []runtimeconfig.ProducerSource {
	if flow.Spec.Queue.Type == v1alpha1.QueueMemory {
		return nil
	}
	var admitted []runtimeconfig.ProducerSource
	for i := range sources {
		if s := &sources[i]; s.Namespace == flow.Namespace && s.Spec.Flow == flow.Name {
			admitted = append(admitted, runtimeconfig.ProducerSource{
				Name: s.Name, ServiceAccount: SourceServiceAccount(s), Suspended: s.IsSuspended(), Outbox: s.Type() == v1alpha1.SourcePostgreSQL,
				MinJobs: int(s.Spec.ReadAhead.MinJobs), MaxJobs: int(s.Spec.ReadAhead.MaxJobs),
			})
		}
	}
	slices.SortFunc(admitted, func(a, b runtimeconfig.ProducerSource) int { return cmp.Compare(a.Name, b.Name) })
	return admitted
}
