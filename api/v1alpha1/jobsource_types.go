package v1alpha1

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// JobSource moves messages from a broker or an outbox table into a flow. It
// acknowledges a message only after the flow has stored it, and reads only a
// little ahead of the workers, so that the backlog stays at the broker.
//
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:path=jobsources,singular=jobsource,shortName=wps,categories=workpulling
// +kubebuilder:printcolumn:name="Flow",type=string,JSONPath=`.spec.flow`
// +kubebuilder:printcolumn:name="Type",type=string,JSONPath=`.status.type`
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name="Depth",type=integer,JSONPath=`.status.depth`
// +kubebuilder:printcolumn:name="SetAside",type=integer,JSONPath=`.status.setAside`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name="Blocked",type=string,JSONPath=`.status.conditions[?(@.type=="ReadAheadBlocked")].status`
// +kubebuilder:validation:XValidation:rule="size(self.metadata.name) <= 40",message="metadata.name must be at most 40 characters: the names of pods are built from it"
// +kubebuilder:validation:XValidation:rule="self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",message="metadata.name must start with a letter and hold only lower-case letters, digits and '-'"
type JobSource struct {
	metav1.TypeMeta `json:",inline"`

	// metadata is the standard object metadata.
	//
	// +optional
	metav1.ObjectMeta `json:"metadata,omitzero"`

	// spec names the flow and where its jobs come from.
	//
	// +required
	Spec JobSourceSpec `json:"spec,omitzero"`

	// status is what the operator last observed of the source.
	//
	// +optional
	// +kubebuilder:default={"observedGeneration":-1}
	Status JobSourceStatus `json:"status,omitzero"`
}

// JobSourceList is a list of sources.
//
// +kubebuilder:object:root=true
type JobSourceList struct {
	metav1.TypeMeta `json:",inline"`

	// metadata is the standard list metadata.
	//
	// +optional
	metav1.ListMeta `json:"metadata,omitzero"`

	// items are the sources of the list.
	Items []JobSource `json:"items"`
}

// JobSourceSpec names a flow and one broker. A change of flow, template,
// serviceAccountMetadata or a reference to a Secret replaces the source's pod.
//
// +kubebuilder:validation:XValidation:rule="[has(self.sqs), has(self.rabbitMQ), has(self.jetStream), has(self.postgreSQL)].exists_one(set, set)",message="exactly one of sqs, rabbitMQ, jetStream and postgreSQL must be set"
// +kubebuilder:validation:XValidation:rule="!has(self.serviceAccountMetadata) || !has(self.template) || !has(self.template.spec.serviceAccountName)",message="serviceAccountMetadata is for the account that the operator creates: leave out either it or template.spec.serviceAccountName"
// +kubebuilder:validation:XValidation:rule="has(self.credentialsSecretRef) || has(self.sqs) || has(self.rabbitMQ) && has(self.rabbitMQ.url) || has(self.jetStream) && has(self.jetStream.url) || !has(self.rabbitMQ) && !has(self.jetStream) && !has(self.postgreSQL)",message="the broker has no address: set credentialsSecretRef to a Secret with the key url, or set rabbitMQ.url or jetStream.url"
type JobSourceSpec struct {
	// flow is the name of the WorkPullingFlow, in the same namespace, that stores
	// the jobs. Its queue must be durable: Local or PostgreSQL.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=40
	// +kubebuilder:validation:Pattern=`^[a-z]([-a-z0-9]*[a-z0-9])?$`
	Flow string `json:"flow,omitempty"`

	// sqs reads an Amazon SQS queue, standard or FIFO.
	//
	// +optional
	SQS SQSSourceSpec `json:"sqs,omitzero"`

	// rabbitMQ reads a RabbitMQ queue.
	//
	// +optional
	RabbitMQ RabbitMQSourceSpec `json:"rabbitMQ,omitzero"`

	// jetStream reads a NATS JetStream stream.
	//
	// +optional
	JetStream JetStreamSourceSpec `json:"jetStream,omitzero"`

	// postgreSQL reads an outbox table, and deletes each row once it is a job.
	//
	// +optional
	PostgreSQL *PostgreSQLSourceSpec `json:"postgreSQL,omitempty"`

	// readAhead decides how much of the broker's backlog the flow holds.
	//
	// +optional
	ReadAhead ReadAheadSpec `json:"readAhead,omitzero"`

	// defaultContentType is the content type of jobs whose messages have none, such
	// as application/json. It does not change a job's id.
	//
	// +optional
	// +kubebuilder:validation:MinLength=3
	// +kubebuilder:validation:MaxLength=255
	// +kubebuilder:validation:XValidation:rule="self.matches('^[-+._a-zA-Z0-9]+/[-+._a-zA-Z0-9]+( *;[ -~]*)?$')",message="defaultContentType must be a media type, such as application/json"
	DefaultContentType string `json:"defaultContentType,omitempty"`

	// credentialsSecretRef names the Secret with the broker's address or credentials.
	// For sqs its keys are AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and optionally
	// AWS_SESSION_TOKEN; without the Secret, sqs uses the pod's workload identity. For rabbitMQ and
	// jetStream they are url, username and password. jetStream also accepts token or
	// nats.creds in place of username and password. For postgreSQL the key is url, or else uri.
	//
	// +optional
	CredentialsSecretRef CredentialsSecretRef `json:"credentialsSecretRef,omitzero"`

	// caSecretRef names a Secret with the certificate authority of the broker, and
	// makes TLS mandatory. Absent means the public authorities.
	//
	// +optional
	CASecretRef CASecretRef `json:"caSecretRef,omitzero"`

	// clientCertificateSecretRef names a Secret with tls.crt and tls.key, which the
	// source presents to the broker.
	//
	// +optional
	ClientCertificateSecretRef SecretRef `json:"clientCertificateSecretRef,omitzero"`

	// suspend stops reading while Enabled. Messages then stay at the broker and do not
	// count for autoscaling. Defaults to Disabled.
	//
	// +optional
	// +kubebuilder:default=Disabled
	Suspend Switch `json:"suspend,omitempty"`

	// serviceAccountMetadata is added to the ServiceAccount <name>-source, which
	// the operator creates. Use its annotations for workload identity.
	//
	// +optional
	ServiceAccountMetadata *ObjectMetadata `json:"serviceAccountMetadata,omitempty"`

	// template holds the placement, metadata and ServiceAccount of the source's
	// pod. It needs no containers; those that it has, such as a database proxy,
	// run beside the source. Its ServiceAccount may submit jobs to the flow.
	//
	// +optional
	// +kubebuilder:validation:XValidation:rule="!has(self.spec.restartPolicy) || self.spec.restartPolicy == 'Always'",message="spec.restartPolicy must be Always: the pod runs until the operator replaces it"
	// +kubebuilder:validation:XValidation:rule="!has(self.spec.activeDeadlineSeconds)",message="spec.activeDeadlineSeconds must be left out: the pod is long-lived"
	// +kubebuilder:validation:XValidation:rule="!has(self.spec.hostNetwork) || !self.spec.hostNetwork",message="spec.hostNetwork must be left out: the ports of the source belong to the pod"
	// +kubebuilder:validation:XValidation:rule="(!has(self.spec.shareProcessNamespace) || !self.spec.shareProcessNamespace) && (!has(self.spec.hostPID) || !self.spec.hostPID)",message="spec.shareProcessNamespace and spec.hostPID must be left out: they would show the source's token and credentials to other processes"
	// +kubebuilder:validation:XValidation:rule="self.spec.containers.all(c, !has(c.ports) || c.ports.all(p, !(p.containerPort in [9440, 9441, 9443, 9444]))) && (!has(self.spec.initContainers) || self.spec.initContainers.all(c, !has(c.ports) || c.ports.all(p, !(p.containerPort in [9440, 9441, 9443, 9444]))))",message="ports 9440, 9441, 9443 and 9444 are reserved"
	// +kubebuilder:validation:XValidation:rule="self.spec.containers.all(c, !c.name.startsWith('workpulling-')) && (!has(self.spec.initContainers) || self.spec.initContainers.all(c, !c.name.startsWith('workpulling-')))",message="container names that start with workpulling- are reserved"
	// +kubebuilder:validation:XValidation:rule="!has(self.spec.volumes) || self.spec.volumes.all(v, !v.name.startsWith('workpulling-'))",message="volume names that start with workpulling- are reserved"
	// +kubebuilder:validation:XValidation:rule="!has(self.metadata) || ((!has(self.metadata.labels) || self.metadata.labels.all(k, !k.startsWith('workpulling.dev/'))) && (!has(self.metadata.annotations) || self.metadata.annotations.all(k, !k.startsWith('workpulling.dev/'))))",message="labels and annotations that start with workpulling.dev/ are reserved"
	Template *corev1.PodTemplateSpec `json:"template,omitempty"`

	// runtime configures the source's container.
	//
	// +optional
	// +kubebuilder:default={}
	Runtime SourceRuntimeSpec `json:"runtime,omitzero"`

	// inheritedMetadata is added to every object that the operator makes for this
	// source, pods included. More specific metadata, such as a template's, wins.
	// A change replaces the source's pod.
	//
	// +optional
	// +kubebuilder:validation:XValidation:rule="!has(self.labels) || self.labels.all(k, !(k in ['controller-revision-hash', 'pod-template-hash']) && !k.startsWith('statefulset.kubernetes.io/') && !k.startsWith('apps.kubernetes.io/'))",message="controller-revision-hash, pod-template-hash and labels that start with statefulset.kubernetes.io/ or apps.kubernetes.io/ are reserved"
	// +kubebuilder:validation:XValidation:rule="!has(self.annotations) || self.annotations.all(k, k != 'kubectl.kubernetes.io/restartedAt' && k != 'kubernetes.io/change-cause' && !k.startsWith('deployment.kubernetes.io/'))",message="kubectl.kubernetes.io/restartedAt, kubernetes.io/change-cause and annotations that start with deployment.kubernetes.io/ are reserved"
	InheritedMetadata *ObjectMetadata `json:"inheritedMetadata,omitempty"`
}

// ReadAheadSpec bounds what a source takes from its broker.
//
// +kubebuilder:validation:XValidation:rule="!has(self.minJobs) || !has(self.maxJobs) || self.minJobs <= self.maxJobs",message="minJobs must not exceed maxJobs"
type ReadAheadSpec struct {
	// minJobs makes the source read until the flow holds this many of its jobs, even
	// without workers. Priorities, turns and cancelling apply only to jobs in the flow.
	// Jobs that wait for a time or a key do not count, and the source fills at most half
	// of the flow's spec.backlog in this way. Absent means about two jobs for each slot.
	// For an outbox, all jobs of the flow count.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=100000000
	MinJobs int32 `json:"minJobs,omitempty"`

	// maxJobs is the most unfinished jobs and dead letters of this source that the
	// flow holds. Further messages stay at the broker. Set it well above the slots of
	// the flow's pools. Absent means no limit. For an outbox, all jobs of the flow count.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=100000000
	MaxJobs int32 `json:"maxJobs,omitempty"`
}

// SQSSourceSpec names an Amazon SQS queue.
type SQSSourceSpec struct {
	// queueURL is the URL of the queue. That of a FIFO queue ends in .fifo, and its
	// flow needs keys.ordering Strict.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=2048
	// +kubebuilder:validation:XValidation:rule="isURL(self) && url(self).getScheme() in ['http', 'https'] && url(self).getHostname() != '' && !self.contains('@')",message="queueURL must be an http or https URL without credentials, such as https://sqs.eu-west-1.amazonaws.com/123456789012/orders"
	QueueURL string `json:"queueURL,omitempty"`

	// region is the AWS region of the queue. Absent means the region in queueURL.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:Pattern=`^[a-z0-9-]+$`
	Region string `json:"region,omitempty"`

	// endpoint replaces the address of the service, for a VPC endpoint or an emulator.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=2048
	// +kubebuilder:validation:XValidation:rule="isURL(self) && url(self).getScheme() in ['http', 'https'] && url(self).getHostname() != '' && !self.contains('@')",message="endpoint must be an http or https URL without credentials"
	Endpoint string `json:"endpoint,omitempty"`
}

// RabbitMQSourceSpec names a RabbitMQ queue.
type RabbitMQSourceSpec struct {
	// url is the broker's address, such as amqps://rabbitmq/vhost. The key url of
	// credentialsSecretRef takes precedence.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=2048
	// +kubebuilder:validation:XValidation:rule="self.matches('^amqps?://[^@ ]+$')",message="url must be an amqp:// or amqps:// address; credentials belong in credentialsSecretRef"
	URL string `json:"url,omitempty"`

	// queue is the name of an existing queue.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=255
	Queue string `json:"queue,omitempty"`

	// repeatedIDs is the policy for a message with the same id, body and attributes as an
	// earlier one in the flow's deduplication window. Skip acknowledges and counts it. Run
	// creates another job, so a redelivery can also run twice. Absent means Run.
	//
	// +optional
	RepeatedIDs RepeatedIDPolicy `json:"repeatedIDs,omitempty"`
}

// RepeatedIDPolicy says what becomes of a message that repeats an earlier one.
//
// +kubebuilder:validation:Enum=Skip;Run
type RepeatedIDPolicy string

const (
	// RepeatedIDsSkip takes the message for a publisher's retry.
	RepeatedIDsSkip RepeatedIDPolicy = "Skip"
	// RepeatedIDsRun takes the message for a new request.
	RepeatedIDsRun RepeatedIDPolicy = "Run"
)

// JetStreamSourceSpec names a NATS JetStream stream.
type JetStreamSourceSpec struct {
	// url is the address of a server, such as nats://nats:4222, or several
	// addresses separated by commas. The key url of credentialsSecretRef takes
	// precedence.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=2048
	// +kubebuilder:validation:XValidation:rule="self.matches('^(nats|tls|wss?)://[^@, ]+(, ?(nats|tls|wss?)://[^@, ]+)*$')",message="url must be nats://, tls://, ws:// or wss:// addresses, separated by commas; credentials belong in credentialsSecretRef"
	URL string `json:"url,omitempty"`

	// stream is the name of an existing stream.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=255
	// +kubebuilder:validation:Pattern=`^[^\s.*>/\\]+$`
	Stream string `json:"stream,omitempty"`

	// consumer is the name of a durable pull consumer of the stream. The source
	// creates it if it does not exist, unless it has used it before. Absent means
	// workpulling-<namespace>-<name>.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=255
	// +kubebuilder:validation:Pattern=`^[^\s.*>/\\]+$`
	Consumer string `json:"consumer,omitempty"`

	// subjects filter a consumer that the source creates. Absent means all subjects.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MinLength=1
	// +kubebuilder:validation:items:MaxLength=255
	// +kubebuilder:validation:items:Pattern=`^\S+$`
	Subjects []string `json:"subjects,omitempty"`

	// start is where a consumer that the source creates begins. All delivers every
	// message of the stream, and New only those that are published later. Absent
	// means All.
	//
	// +optional
	Start JetStreamStart `json:"start,omitempty"`
}

// JetStreamStart is the position of a new consumer.
//
// +kubebuilder:validation:Enum=All;New
type JetStreamStart string

const (
	// JetStreamStartAll begins with the stream's oldest message.
	JetStreamStartAll JetStreamStart = "All"
	// JetStreamStartNew begins after the stream's newest message.
	JetStreamStartNew JetStreamStart = "New"
)

// PostgreSQLSourceSpec names an outbox table.
type PostgreSQLSourceSpec struct {
	// schema is the schema of the table. Absent means the connection's search path.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Schema string `json:"schema,omitempty"`

	// table is the name of the outbox table. Without it and schema, the source reads
	// workpulling_outbox.jobs, or the table workpulling_outbox of release 0.7 if that
	// has not been moved. With only schema, it reads workpulling_outbox there.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Table string `json:"table,omitempty"`
}

// SecretRef names a Secret in the namespace of the source.
type SecretRef struct {
	// name is the name of the Secret.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	Name string `json:"name,omitempty"`
}

// CredentialsSecretRef names a Secret in the namespace of the source. A change of
// its content takes effect without a restart.
type CredentialsSecretRef struct {
	// name is the name of the Secret.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	Name string `json:"name,omitempty"`

	// urlKey is the key that holds the URL or connection string. Absent means url.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[-._a-zA-Z0-9]+$`
	URLKey string `json:"urlKey,omitempty"`
}

// SourceRuntimeSpec configures the container of a source.
type SourceRuntimeSpec struct {
	// resources are the compute resources of the source. Absent means the operator's
	// default: requests of 50m CPU and 64Mi memory and a memory limit of 512Mi, unless the
	// chart's runtime.resources is set. An empty object means none.
	//
	// +optional
	Resources corev1.ResourceRequirements `json:"resources,omitzero"`

	// env are environment variables of the source, such as HTTPS_PROXY. They
	// replace those of the same name in the chart's runtime.env.
	//
	// +optional
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:XValidation:rule="self.all(e, !e.name.startsWith('WORKPULLING_') && !(e.name in ['POD_NAME', 'POD_UID', 'POD_NAMESPACE', 'POD_IP', 'NODE_NAME']))",message="POD_NAME, POD_UID, POD_NAMESPACE, POD_IP, NODE_NAME and names that start with WORKPULLING_ are set by the operator"
	Env []corev1.EnvVar `json:"env,omitempty"`

	// updatePolicy decides when a working pod gets new resources or env, or the new
	// version after an upgrade of the operator. OnNextRollout waits for the next
	// change that replaces the pod. Rolling replaces the pod at once.
	// Defaults to OnNextRollout.
	//
	// +optional
	// +kubebuilder:default=OnNextRollout
	// +kubebuilder:validation:Enum=OnNextRollout;Rolling
	UpdatePolicy UpdatePolicy `json:"updatePolicy,omitempty"`
}

// SourceType is the kind of broker that a source reads.
//
// +kubebuilder:validation:Enum=SQS;RabbitMQ;JetStream;PostgreSQL
type SourceType string

const (
	// SourceSQS is a source with spec.sqs.
	SourceSQS SourceType = "SQS"
	// SourceRabbitMQ is a source with spec.rabbitMQ.
	SourceRabbitMQ SourceType = "RabbitMQ"
	// SourceJetStream is a source with spec.jetStream.
	SourceJetStream SourceType = "JetStream"
	// SourcePostgreSQL is a source with spec.postgreSQL.
	SourcePostgreSQL SourceType = "PostgreSQL"
)

// JobSourceStatus is what the operator last observed of a source.
type JobSourceStatus struct {
	// conditions are Ready, FlowAccepted, SourceAvailable, BrokerConnected,
	// SettingsApplied, ReadAheadBlocked and HasSetAsideMessages.
	//
	// +optional
	// +listType=map
	// +listMapKey=type
	// +patchStrategy=merge
	// +patchMergeKey=type
	// +kubebuilder:validation:MaxItems=16
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type"`

	// problems are what the conditions report as wrong, the most urgent first.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=16
	Problems []Problem `json:"problems,omitempty"`

	// observedGeneration is the generation that this status describes, or -1 before the
	// operator first writes it.
	//
	// +optional
	// +kubebuilder:validation:Minimum=-1
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`

	// type is the kind of broker.
	//
	// +optional
	Type SourceType `json:"type,omitempty"`

	// depth is the number of messages that wait at the broker. Absent means unknown.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Depth *int64 `json:"depth,omitempty"`

	// setAside is the number of messages that cannot become jobs and stay at the
	// broker. Absent means not reported.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	SetAside *int64 `json:"setAside,omitempty"`

	// jobs is the number of the source's unfinished jobs and dead letters, which exist
	// only in the flow. Absent means not reported.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Jobs *int64 `json:"jobs,omitempty"`

	// skippedRepeats is the number of RabbitMQ messages that did not run because they
	// repeated an earlier one, since the source last started or was edited.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	SkippedRepeats int64 `json:"skippedRepeats,omitempty"`

	// consumer is the JetStream consumer that the source last used, as
	// <stream>/<consumer>. The source does not create it again if it is gone.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=1024
	Consumer string `json:"consumer,omitempty"`
}

// Type is the kind of broker that the spec names.
func (s *JobSource) Type() SourceType {
	switch {
	case s.Spec.SQS.QueueURL != "":
		return SourceSQS
	case s.Spec.RabbitMQ.Queue != "":
		return SourceRabbitMQ
	case s.Spec.JetStream.Stream != "":
		return SourceJetStream
	}
	return SourcePostgreSQL
}

// IsSuspended says whether the source is suspended.
func (s *JobSource) IsSuspended() bool { return s.Spec.Suspend == SwitchEnabled }
