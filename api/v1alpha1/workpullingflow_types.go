package v1alpha1

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// WorkPullingFlow is one stream of jobs: a producer that stores jobs durably and
// delivers each at least once to a worker of the pools that name this flow, at the
// pace the workers ask for. A stored job is kept until a worker has confirmed it.
//
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:path=workpullingflows,singular=workpullingflow,shortName=wpf,categories=workpulling
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name="Backlog",type=integer,JSONPath=`.status.backlog`
// +kubebuilder:printcolumn:name="InFlight",type=integer,JSONPath=`.status.inFlight`
// +kubebuilder:printcolumn:name="Workers",type=integer,JSONPath=`.status.workers`
// +kubebuilder:printcolumn:name="DeadLetters",type=integer,JSONPath=`.status.deadLetters`
// +kubebuilder:printcolumn:name="Queue",type=string,priority=1,JSONPath=`.spec.queue.type`
// +kubebuilder:printcolumn:name="Epoch",type=integer,priority=1,JSONPath=`.status.queue.epoch`
// +kubebuilder:printcolumn:name="Active",type=string,priority=1,JSONPath=`.status.producer.activePod`
// +kubebuilder:printcolumn:name="Standbys",type=integer,priority=1,JSONPath=`.status.producer.readyStandbys`
// +kubebuilder:printcolumn:name="Scheduled",type=integer,priority=1,JSONPath=`.status.jobs.scheduled`
// +kubebuilder:printcolumn:name="Blocked",type=integer,priority=1,JSONPath=`.status.jobs.blocked`
// +kubebuilder:printcolumn:name="Runnable",type=integer,priority=1,JSONPath=`.status.jobs.runnable`
// +kubebuilder:printcolumn:name="Running",type=integer,priority=1,JSONPath=`.status.jobs.running`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name="Waiting",type=integer,JSONPath=`.status.jobs.runnable`
// +kubebuilder:printcolumn:name="Executing",type=integer,JSONPath=`.status.jobs.running`
// +kubebuilder:validation:XValidation:rule="size(self.metadata.name) <= 40",message="metadata.name must be at most 40 characters: the names of Services and pods are built from it"
// +kubebuilder:validation:XValidation:rule="self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",message="metadata.name must start with a letter and hold only lower-case letters, digits and '-': it becomes the name of a Service"
type WorkPullingFlow struct {
	metav1.TypeMeta `json:",inline"`

	// metadata is the standard object metadata.
	//
	// +optional
	metav1.ObjectMeta `json:"metadata,omitzero"`

	// spec is the desired behaviour of the flow. An empty spec is a working flow:
	// a producer without an app, fed through the intake Service, with a Local queue.
	//
	// +optional
	// +kubebuilder:default={}
	Spec WorkPullingFlowSpec `json:"spec,omitzero"`

	// status is what the operator last observed of the flow.
	//
	// +optional
	// +kubebuilder:default={"observedGeneration":-1}
	Status WorkPullingFlowStatus `json:"status,omitzero"`
}

// WorkPullingFlowList is a list of flows.
//
// +kubebuilder:object:root=true
type WorkPullingFlowList struct {
	metav1.TypeMeta `json:",inline"`

	// metadata is the standard list metadata.
	//
	// +optional
	metav1.ListMeta `json:"metadata,omitzero"`

	// items are the flows of the list.
	Items []WorkPullingFlow `json:"items"`
}

// WorkPullingFlowSpec is the desired behaviour of a flow.
//
// +kubebuilder:validation:XValidation:rule="!has(self.backlog) || self.backlog.maxBytes == 0 || self.backlog.maxBytes >= self.payload.maxBytes",message="backlog.maxBytes must be at least payload.maxBytes, or the largest job could never be admitted"
// +kubebuilder:validation:XValidation:rule="!has(self.producer) || !has(self.producer.replicas) || self.producer.replicas == 1 || has(self.queue) && self.queue.type == 'PostgreSQL'",message="producer.replicas above 1 needs a queue that several pods can open: queue.type PostgreSQL"
// +kubebuilder:validation:XValidation:rule="!has(self.deletionPolicy) || self.deletionPolicy != 'Retain' || !has(self.queue) || self.queue.type != 'Memory'",message="deletionPolicy Retain needs a durable queue: queue.type Local or PostgreSQL"
type WorkPullingFlowSpec struct {
	// producer configures the pods that store jobs and deliver them to workers.
	//
	// +optional
	// +kubebuilder:default={}
	Producer ProducerSpec `json:"producer,omitzero"`

	// queue is where jobs are stored until a worker confirms them.
	//
	// +optional
	// +kubebuilder:default={type: Local}
	Queue QueueSpec `json:"queue,omitzero"`

	// intake governs who may submit jobs over the network.
	//
	// +optional
	// +kubebuilder:default={authentication: Token}
	Intake IntakeSpec `json:"intake,omitzero"`

	// backlog limits the jobs that may wait for a worker.
	//
	// +optional
	// +kubebuilder:default={maxJobs: 1000000, maxBytes: 1073741824}
	Backlog BacklogSpec `json:"backlog,omitzero"`

	// payload limits the size of one job.
	//
	// +optional
	// +kubebuilder:default={maxBytes: 1048576}
	Payload PayloadSpec `json:"payload,omitzero"`

	// deduplicationWindowSeconds is how long a finished job's id is remembered. A job that
	// is submitted again within this time does not run again. Absent means
	// results.retentionSeconds, unless the ids exceed results.maxBytes, and at least 600.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=604800
	DeduplicationWindowSeconds int32 `json:"deduplicationWindowSeconds,omitempty"`

	// redelivery configures the retries of jobs whose handler failed.
	//
	// +optional
	// +kubebuilder:default={}
	Redelivery RedeliverySpec `json:"redelivery,omitzero"`

	// dispatch selects the worker for the next job, among those with room for it.
	// RoundRobin takes turns. LeastOutstanding selects the one with the fewest unfinished
	// jobs. Batched gives up to 64 waiting jobs in each turn, which saves CPU when many
	// workers run very short jobs. Defaults to RoundRobin.
	//
	// +optional
	// +kubebuilder:default=RoundRobin
	Dispatch DispatchPolicy `json:"dispatch,omitempty"`

	// keys limits and orders the jobs that share a Workpulling-Key. Keys take turns
	// even without it. A change takes effect without a restart.
	//
	// +optional
	Keys *KeysSpec `json:"keys,omitempty"`

	// limits bounds how many jobs start and run in the whole flow. A change takes
	// effect without a restart.
	//
	// +optional
	Limits *LimitsSpec `json:"limits,omitempty"`

	// results keeps the answer of each job's successful attempt. Absent means that
	// none is kept; removing the field removes the stored results.
	//
	// +optional
	Results *ResultsSpec `json:"results,omitempty"`

	// history keeps the logs and inputs of jobs for as long as their ids are remembered.
	// Reading them needs the verb read-payload. A change takes effect without a restart.
	//
	// +optional
	History HistorySpec `json:"history,omitzero"`

	// callback receives the outcome of each job at least once. Outcomes are stored
	// until it has accepted them, and no job waits for it.
	//
	// +optional
	Callback CallbackSpec `json:"callback,omitzero"`

	// schedules are jobs that the producer stores periodically. A schedule waits for
	// its unfinished job, and makes up for missed times with one job. Editing or
	// removing a schedule cancels its job, unless that is running.
	//
	// +optional
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=64
	Schedules []ScheduleSpec `json:"schedules,omitempty"`

	// wakeAheadSeconds is how long before its start time a scheduled job asks
	// autoscalers for a worker. Set it to the time that a new worker needs to become
	// ready. Absent means 60.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=86400
	WakeAheadSeconds int32 `json:"wakeAheadSeconds,omitempty"`

	// liveness configures the heartbeats that detect a lost worker.
	//
	// +optional
	// +kubebuilder:default={heartbeatSeconds: 2, deadlineSeconds: 10}
	Liveness LivenessSpec `json:"liveness,omitzero"`

	// maxFlowControlWindow caps the flow control window of every pool of this
	// flow, in jobs. Absent means no cap.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=10000
	MaxFlowControlWindow int32 `json:"maxFlowControlWindow,omitempty"`

	// allowedServiceAccounts are the names of the ServiceAccounts, in the
	// namespace of the flow, that a worker of this flow may run as. An empty list
	// allows every ServiceAccount that a pool of this flow uses.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MinLength=1
	// +kubebuilder:validation:items:MaxLength=253
	// +kubebuilder:validation:items:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	AllowedServiceAccounts []string `json:"allowedServiceAccounts,omitempty"`

	// runtime configures Workpulling's container in the producer pod.
	//
	// +optional
	// +kubebuilder:default={}
	Runtime ProducerRuntimeSpec `json:"runtime,omitzero"`

	// inheritedMetadata is added to every object that the operator makes for this
	// flow, pods included. More specific metadata, such as a template's, wins.
	// A change restarts no producer.
	//
	// +optional
	// +kubebuilder:validation:XValidation:rule="!has(self.labels) || self.labels.all(k, !(k in ['controller-revision-hash', 'pod-template-hash']) && !k.startsWith('statefulset.kubernetes.io/') && !k.startsWith('apps.kubernetes.io/'))",message="controller-revision-hash, pod-template-hash and labels that start with statefulset.kubernetes.io/ or apps.kubernetes.io/ are reserved"
	// +kubebuilder:validation:XValidation:rule="!has(self.annotations) || self.annotations.all(k, k != 'kubectl.kubernetes.io/restartedAt' && k != 'kubernetes.io/change-cause' && !k.startsWith('deployment.kubernetes.io/'))",message="kubectl.kubernetes.io/restartedAt, kubernetes.io/change-cause and annotations that start with deployment.kubernetes.io/ are reserved"
	InheritedMetadata *ObjectMetadata `json:"inheritedMetadata,omitempty"`

	// suspend stops the flow without losing anything while it is Enabled: new jobs
	// are refused, stored ones stay stored, running ones finish. The pod stays.
	// Defaults to Disabled.
	//
	// +optional
	// +kubebuilder:default=Disabled
	Suspend Switch `json:"suspend,omitempty"`

	// suspendDispatch starts no job while it is Enabled. Running jobs finish, and new
	// ones are stored while the backlog has room, unless suspend is Enabled too.
	// Absent means Disabled.
	//
	// +optional
	SuspendDispatch Switch `json:"suspendDispatch,omitempty"`

	// suspendTasks names up to 64 tasks, by their CloudEvents type, of which no job starts.
	// Their running jobs finish, and their new ones are stored while the backlog has room.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MinLength=1
	// +kubebuilder:validation:items:MaxLength=253
	SuspendTasks []string `json:"suspendTasks,omitempty"`

	// deletionPolicy is what deleting the flow does to unfinished jobs and dead letters.
	// Drain takes no more jobs, and waits until none of either is left. Refuse waits too,
	// but keeps taking jobs. Discard drops them. Retain deletes the flow at once and keeps
	// its volume for a later flow of the same name. No policy deletes rows in PostgreSQL,
	// which a later flow can adopt. Defaults to Drain.
	//
	// +optional
	// +kubebuilder:default=Drain
	DeletionPolicy DeletionPolicy `json:"deletionPolicy,omitempty"`

	// recoverNonce resumes the flow after a terminal failure. Fix the cause, then set it
	// to a new value. Restarting the pod does not resume the flow.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=2147483647
	RecoverNonce int64 `json:"recoverNonce,omitempty"`
}

// DispatchPolicy selects the worker for the next job.
//
// +kubebuilder:validation:Enum=RoundRobin;LeastOutstanding;Batched
type DispatchPolicy string

const (
	// DispatchRoundRobin takes turns in the order of registration.
	DispatchRoundRobin DispatchPolicy = "RoundRobin"
	// DispatchLeastOutstanding takes the worker with the fewest unsettled jobs.
	DispatchLeastOutstanding DispatchPolicy = "LeastOutstanding"
	// DispatchBatched takes turns, and gives up to 64 waiting jobs in each.
	DispatchBatched DispatchPolicy = "Batched"
)

// ProducerRuntimeSpec configures the runtime in the producer pod.
type ProducerRuntimeSpec struct {
	// resources are the compute resources of the runtime. A change reaches the running
	// producer as updatePolicy says. Absent means the operator's default: requests of 50m
	// CPU and 64Mi memory and a memory limit of 512Mi, unless the chart's
	// runtime.resources is set. An empty object means none.
	//
	// +optional
	Resources corev1.ResourceRequirements `json:"resources,omitzero"`

	// env are environment variables of the runtime, such as OTEL_*. They replace
	// those of the same name in the chart's runtime.env. A change reaches running
	// pods as updatePolicy says.
	//
	// +optional
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:XValidation:rule="self.all(e, !e.name.startsWith('WORKPULLING_') && !(e.name in ['POD_NAME', 'POD_UID', 'POD_NAMESPACE', 'POD_IP', 'NODE_NAME']))",message="POD_NAME, POD_UID, POD_NAMESPACE, POD_IP, NODE_NAME and names that start with WORKPULLING_ are set by the operator"
	Env []corev1.EnvVar `json:"env,omitempty"`

	// updatePolicy decides when the running producer gets new resources, or the
	// new version of the runtime after an upgrade of the operator. OnNextRollout
	// waits for the next change of producer.template, or a kubectl rollout restart
	// of the StatefulSet; a pod that is replaced for another reason keeps the old
	// ones. Rolling replaces the pod at once. Manual waits until the pod is
	// replaced for any reason, such as a person deleting it.
	// Defaults to OnNextRollout.
	//
	// +optional
	// +kubebuilder:default=OnNextRollout
	// +kubebuilder:validation:Enum=OnNextRollout;Rolling;Manual
	UpdatePolicy UpdatePolicy `json:"updatePolicy,omitempty"`
}

// DeletionPolicy is what deleting a flow does to unconfirmed jobs.
//
// +kubebuilder:validation:Enum=Drain;Refuse;Discard;Retain
type DeletionPolicy string

const (
	// DeletionDrain takes no new jobs and waits until the stored ones are settled.
	DeletionDrain DeletionPolicy = "Drain"
	// DeletionRefuse goes on working and is deleted when its queue is empty.
	DeletionRefuse DeletionPolicy = "Refuse"
	// DeletionDiscard drops what is not confirmed.
	DeletionDiscard DeletionPolicy = "Discard"
	// DeletionRetain keeps the stored jobs for a later flow of the same name.
	DeletionRetain DeletionPolicy = "Retain"
)

// ProducerSpec configures the producer pods.
type ProducerSpec struct {
	// replicas is the number of producer pods. One owns the queue. The others are
	// standbys, which forward submissions to it and take over if it fails. More than 1
	// needs a PostgreSQL queue. Defaults to 1.
	//
	// +optional
	// +kubebuilder:default=1
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=5
	Replicas int32 `json:"replicas,omitempty"`

	// template is the producer's pod. Its containers are the app that submits jobs,
	// and the runtime is added as a sidecar. Without containers the runtime runs
	// alone, with the template's placement and metadata, and jobs come in through
	// the intake Service.
	//
	// +optional
	// +kubebuilder:validation:XValidation:rule="!has(self.spec.restartPolicy) || self.spec.restartPolicy == 'Always'",message="spec.restartPolicy must be Always: the pod runs until the operator replaces it"
	// +kubebuilder:validation:XValidation:rule="!has(self.spec.activeDeadlineSeconds)",message="spec.activeDeadlineSeconds must be left out: the pod is long-lived"
	// +kubebuilder:validation:XValidation:rule="!has(self.spec.hostNetwork) || !self.spec.hostNetwork",message="spec.hostNetwork must be left out: the ports of the sidecar belong to the pod"
	// +kubebuilder:validation:XValidation:rule="(!has(self.spec.shareProcessNamespace) || !self.spec.shareProcessNamespace) && (!has(self.spec.hostPID) || !self.spec.hostPID)",message="spec.shareProcessNamespace and spec.hostPID must be left out: they would show the sidecar's token and keys to the app"
	// +kubebuilder:validation:XValidation:rule="self.spec.containers.all(c, !has(c.ports) || c.ports.all(p, !(p.containerPort in [9440, 9441, 9443, 9444]))) && (!has(self.spec.initContainers) || self.spec.initContainers.all(c, !has(c.ports) || c.ports.all(p, !(p.containerPort in [9440, 9441, 9443, 9444]))))",message="ports 9440, 9441, 9443 and 9444 belong to the sidecar"
	// +kubebuilder:validation:XValidation:rule="self.spec.containers.all(c, !c.name.startsWith('workpulling-')) && (!has(self.spec.initContainers) || self.spec.initContainers.all(c, !c.name.startsWith('workpulling-')))",message="container names that start with workpulling- are reserved"
	// +kubebuilder:validation:XValidation:rule="!has(self.spec.volumes) || self.spec.volumes.all(v, !v.name.startsWith('workpulling-'))",message="volume names that start with workpulling- are reserved"
	// +kubebuilder:validation:XValidation:rule="!has(self.metadata) || ((!has(self.metadata.labels) || self.metadata.labels.all(k, !k.startsWith('workpulling.dev/'))) && (!has(self.metadata.annotations) || self.metadata.annotations.all(k, !k.startsWith('workpulling.dev/'))))",message="labels and annotations that start with workpulling.dev/ are reserved"
	Template *corev1.PodTemplateSpec `json:"template,omitempty"`

	// serviceMetadata is added to the headless Service that workers connect to.
	//
	// +optional
	ServiceMetadata *ObjectMetadata `json:"serviceMetadata,omitempty"`

	// retryIntervalMilliseconds is the time after which the runtime repeats a message that
	// an app on the gRPC producer stream has not answered. It does not apply to HTTP.
	// Defaults to 500.
	//
	// +optional
	// +kubebuilder:default=500
	// +kubebuilder:validation:Minimum=50
	// +kubebuilder:validation:Maximum=60000
	RetryIntervalMilliseconds int32 `json:"retryIntervalMilliseconds,omitempty"`

	// deliveryConfirmation decides whether an app on the gRPC producer stream is notified
	// when a job's confirmation is stored. It does not apply to HTTP, where a submitter
	// uses ?wait=confirmed. Defaults to Disabled.
	//
	// +optional
	// +kubebuilder:default=Disabled
	DeliveryConfirmation Switch `json:"deliveryConfirmation,omitempty"`

	// streamTimeoutSeconds is how long a gRPC producer stream may be silent before it is
	// closed, which frees the room reserved for its jobs. It does not apply to HTTP.
	// Defaults to 60.
	//
	// +optional
	// +kubebuilder:default=60
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=3600
	StreamTimeoutSeconds int32 `json:"streamTimeoutSeconds,omitempty"`
}

// QueueSpec is where accepted jobs are kept.
//
// +kubebuilder:validation:XValidation:rule="self.type == oldSelf.type",message="queue.type cannot change: the jobs of the old queue would be left behind; make a new flow"
// +kubebuilder:validation:XValidation:rule="self.type == 'Local' || !has(self.local)",message="queue.local may be set only where queue.type is Local"
// +kubebuilder:validation:XValidation:rule="(self.type == 'PostgreSQL') == has(self.postgreSQL)",message="queue.postgreSQL must be set where queue.type is PostgreSQL, and nowhere else"
// +kubebuilder:validation:XValidation:rule="(has(self.local) && has(self.local.storageClassName) ? [self.local.storageClassName] : []) == (has(oldSelf.local) && has(oldSelf.local.storageClassName) ? [oldSelf.local.storageClassName] : [])",message="queue.local.storageClassName cannot change: a volume stays in its class"
type QueueSpec struct {
	// type is the kind of queue, and cannot be changed. Local syncs each job to the
	// producer's volume before it answers the submitter. Memory loses unconfirmed jobs
	// when the producer restarts, and counts them in status.lostJobs. PostgreSQL uses your
	// database, and allows several producer pods. Defaults to Local.
	//
	// +optional
	// +kubebuilder:default=Local
	Type QueueType `json:"type,omitempty"`

	// local configures the volume of a Local queue. Absent means a volume of 10Gi
	// in the default StorageClass.
	//
	// +optional
	Local *LocalQueueSpec `json:"local,omitempty"`

	// postgreSQL says where the database of a PostgreSQL queue is.
	//
	// +optional
	PostgreSQL PostgreSQLQueueSpec `json:"postgreSQL,omitzero"`

	// retry configures the retries of queue operations after a transient error.
	//
	// +optional
	// +kubebuilder:default={}
	Retry QueueRetrySpec `json:"retry,omitzero"`

	// operationTimeoutSeconds is the deadline of one operation of the queue.
	// Defaults to 10.
	//
	// +optional
	// +kubebuilder:default=10
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=300
	OperationTimeoutSeconds int32 `json:"operationTimeoutSeconds,omitempty"`
}

// QueueType is a kind of queue.
//
// +kubebuilder:validation:Enum=Local;Memory;PostgreSQL
type QueueType string

const (
	// QueueLocal keeps jobs on a volume of the producer pod, synced before accept.
	QueueLocal QueueType = "Local"
	// QueueMemory keeps jobs in the memory of the producer: volatile.
	QueueMemory QueueType = "Memory"
	// QueuePostgreSQL keeps jobs in a PostgreSQL database: shared.
	QueuePostgreSQL QueueType = "PostgreSQL"
)

// PostgreSQLQueueSpec says where a PostgreSQL database is.
type PostgreSQLQueueSpec struct {
	// connectionSecretRef names the Secret with the connection string. All its keys are
	// mounted in /etc/workpulling/queue, so the string can refer to a certificate there.
	//
	// +required
	ConnectionSecretRef ConnectionSecretRef `json:"connectionSecretRef,omitzero"`

	// caSecretRef names a Secret with the certificate authority of the server. The
	// runtime then connects with sslmode=verify-full and this authority, unless the
	// connection string sets sslmode or sslrootcert. Changing it replaces the pods.
	//
	// +optional
	CASecretRef CASecretRef `json:"caSecretRef,omitzero"`
}

// CASecretRef names certificates in a Secret in the namespace of the flow.
type CASecretRef struct {
	// name is the name of the Secret.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	Name string `json:"name,omitempty"`

	// key is the key whose value is the certificates, in PEM. No other key of the
	// Secret is mounted. Defaults to ca.crt.
	//
	// +optional
	// +kubebuilder:default=ca.crt
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[-._a-zA-Z0-9]+$`
	Key string `json:"key,omitempty"`
}

// ConnectionSecretRef names a key of a Secret in the namespace of the flow.
type ConnectionSecretRef struct {
	// name is the name of the Secret.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	Name string `json:"name,omitempty"`

	// key is the key whose value is the connection string, a URL such as
	// postgres://user:password@host/database, or key=value pairs. Defaults to dsn.
	//
	// +optional
	// +kubebuilder:default=dsn
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[-._a-zA-Z0-9]+$`
	Key string `json:"key,omitempty"`
}

// IntakeSpec governs who may submit jobs over the network.
type IntakeSpec struct {
	// authentication is how callers of the intake are identified. Token requires a
	// ServiceAccount token with the audience workpulling.dev and rights on
	// workpullingflows/jobs. TrustedNamespace also lets live pods in the flow's namespace,
	// except those with hostNetwork, submit and look up jobs without a token. It
	// identifies them by IP address, so anyone who can send from such an address can
	// submit. A token that is presented is always checked. Workers, and requests for dead
	// letters or orphans, always need one. A change takes effect without a restart.
	// Defaults to Token.
	//
	// +optional
	// +kubebuilder:default=Token
	Authentication IntakeAuthentication `json:"authentication,omitempty"`

	// serviceMetadata is added to the intake Service.
	//
	// +optional
	ServiceMetadata *ObjectMetadata `json:"serviceMetadata,omitempty"`
}

// IntakeAuthentication is how a caller of the intake proves who it is.
//
// +kubebuilder:validation:Enum=Token;TrustedNamespace
type IntakeAuthentication string

const (
	// IntakeToken asks every caller for a token.
	IntakeToken IntakeAuthentication = "Token"
	// IntakeTrustedNamespace lets live pods of the namespace submit without one.
	IntakeTrustedNamespace IntakeAuthentication = "TrustedNamespace"
)

// LocalQueueSpec configures the volume of a Local queue.
type LocalQueueSpec struct {
	// size is the size of the volume, at least 64Mi. It may grow where the
	// StorageClass allows expansion. It can be lowered, for example after a refused
	// expansion, but a volume that exists keeps its size. Defaults to 10Gi.
	//
	// +optional
	// +kubebuilder:default="10Gi"
	// +kubebuilder:validation:XValidation:rule="quantity(string(self)).compareTo(quantity('64Mi')) >= 0",message="size must be at least 64Mi"
	Size resource.Quantity `json:"size,omitzero"`

	// storageClassName is the StorageClass of the volume. Absent means the default
	// class of the cluster; the empty string means a volume without a class, made
	// by hand.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^([a-z0-9]([-.a-z0-9]*[a-z0-9])?)?$`
	StorageClassName *string `json:"storageClassName,omitempty"`

	// claimMetadata is added to the PersistentVolumeClaim.
	//
	// +optional
	ClaimMetadata *ObjectMetadata `json:"claimMetadata,omitempty"`
}

// QueueRetrySpec governs failing operations of a queue.
type QueueRetrySpec struct {
	// attempts is the most times that an operation is tried. The producer then reloads the
	// queue. Defaults to 3.
	//
	// +optional
	// +kubebuilder:default=3
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=20
	Attempts int32 `json:"attempts,omitempty"`

	// backoffMilliseconds is the pause before the second try; it doubles with each
	// further one. Defaults to 100.
	//
	// +optional
	// +kubebuilder:default=100
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=60000
	BackoffMilliseconds int32 `json:"backoffMilliseconds,omitempty"`
}

// BacklogSpec bounds jobs that no worker holds yet.
//
// +kubebuilder:validation:XValidation:rule="(self.maxJobs == 0) == (self.maxBytes == 0)",message="maxJobs and maxBytes must both be 0 (a job is taken only for free demand) or both be greater"
type BacklogSpec struct {
	// maxJobs is how many jobs may wait. Further submitters are told to retry later. If it
	// and maxBytes are 0, a job is admitted only when a worker has room for it.
	// Defaults to 1000000.
	//
	// +optional
	// +kubebuilder:default=1000000
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=100000000
	MaxJobs *int64 `json:"maxJobs,omitempty"`

	// maxBytes is how many bytes of payload may wait. Size the volume of a Local queue, or
	// the runtime's memory limit for a Memory queue, well above it.
	// Defaults to 1073741824 (1 GiB).
	//
	// +optional
	// +kubebuilder:default=1073741824
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=17592186044416
	MaxBytes *int64 `json:"maxBytes,omitempty"`
}

// PayloadSpec bounds one job.
type PayloadSpec struct {
	// maxBytes is the largest payload of a job. A larger one is refused; submit a
	// reference to the data instead. Defaults to 1048576 (1 MiB).
	//
	// +optional
	// +kubebuilder:default=1048576
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=16777216
	MaxBytes int64 `json:"maxBytes,omitempty"`
}

// RedeliverySpec governs jobs whose handler failed.
type RedeliverySpec struct {
	// maxAttempts is the number of failed attempts after which a job becomes a dead
	// letter. 0 means no limit. Defaults to 20.
	//
	// +optional
	// +kubebuilder:default=20
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=10000
	MaxAttempts *int32 `json:"maxAttempts,omitempty"`

	// backoff is the pause before a failed job runs again.
	//
	// +optional
	// +kubebuilder:default={initialMilliseconds: 1000, maxMilliseconds: 60000}
	Backoff RedeliveryBackoff `json:"backoff,omitzero"`

	// afterExpiry decides whether a job that has run before may start again after its
	// Workpulling-Expires. Retry lets it, so the expiry limits only the first start.
	// DeadLetter makes it a dead letter at that time. Absent means DeadLetter.
	//
	// +optional
	AfterExpiry ExpiryPolicy `json:"afterExpiry,omitempty"`

	// pausePolicy decides whether failures hold jobs back. OnFailures pauses a pool whose
	// jobs all fail, and lets them keep their last attempts for the end of an outage. A
	// failing key is not paused: it runs at full speed on about three quarters of the
	// slots, so protect a fragile service with spec.limits. With Never, failures alone hold
	// nothing back, and each uses an attempt. Absent means OnFailures.
	//
	// +optional
	PausePolicy PausePolicy `json:"pausePolicy,omitempty"`
}

// PausePolicy decides whether failures pause delivery.
//
// +kubebuilder:validation:Enum=OnFailures;Never
type PausePolicy string

const (
	// PauseOnFailures pauses a pool whose jobs all fail, and limits the slots of failing keys.
	PauseOnFailures PausePolicy = "OnFailures"
	// PauseNever retries each failed job on its own back-off. Broken workers, a failing
	// revision beside a working one, and keys that hang are still held back.
	PauseNever PausePolicy = "Never"
)

// ExpiryPolicy decides whether a job is retried after its expiry.
//
// +kubebuilder:validation:Enum=Retry;DeadLetter
type ExpiryPolicy string

const (
	// ExpiryRetry lets a job that has started once be retried at any time.
	ExpiryRetry ExpiryPolicy = "Retry"
	// ExpiryDeadLetter starts no attempt after the job's expiry.
	ExpiryDeadLetter ExpiryPolicy = "DeadLetter"
)

// RedeliveryBackoff is an exponential pause with jitter.
//
// +kubebuilder:validation:XValidation:rule="self.initialMilliseconds <= self.maxMilliseconds",message="initialMilliseconds must not be greater than maxMilliseconds"
type RedeliveryBackoff struct {
	// initialMilliseconds is the pause after the first failure; it doubles with
	// each further one. Defaults to 1000.
	//
	// +optional
	// +kubebuilder:default=1000
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=3600000
	InitialMilliseconds int32 `json:"initialMilliseconds,omitempty"`

	// maxMilliseconds is the longest pause. Defaults to 60000.
	//
	// +optional
	// +kubebuilder:default=60000
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=86400000
	MaxMilliseconds int32 `json:"maxMilliseconds,omitempty"`
}

// LivenessSpec governs how fast a silent worker is given up.
//
// +kubebuilder:validation:XValidation:rule="self.deadlineSeconds >= 4 * self.heartbeatSeconds",message="deadlineSeconds must be at least four times heartbeatSeconds, or one lost heartbeat could cost a healthy worker"
type LivenessSpec struct {
	// heartbeatSeconds is the interval at which the producer and each worker send each
	// other heartbeats. Defaults to 2.
	//
	// +optional
	// +kubebuilder:default=2
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=60
	HeartbeatSeconds int32 `json:"heartbeatSeconds,omitempty"`

	// deadlineSeconds is how long a worker may be silent before its unconfirmed jobs go to
	// other workers. It must be at least four times heartbeatSeconds. Defaults to 10.
	//
	// +optional
	// +kubebuilder:default=10
	// +kubebuilder:validation:Minimum=4
	// +kubebuilder:validation:Maximum=600
	DeadlineSeconds int32 `json:"deadlineSeconds,omitempty"`
}

// WorkPullingFlowStatus is what the operator last observed of a flow. The counts
// come from the producer's reports, at most a few times a minute; metrics have
// the live numbers.
type WorkPullingFlowStatus struct {
	// conditions are Ready, ProducerAvailable, QueueAvailable, WorkersBound,
	// DeliveryFailed, DeliveryStalled, HasDeadLetters, HasStrandedJobs and
	// FeaturesSupported. HasBlockedKeys and CallbackFailing appear if the spec uses
	// those features.
	//
	// +optional
	// +listType=map
	// +listMapKey=type
	// +patchStrategy=merge
	// +patchMergeKey=type
	// +kubebuilder:validation:MaxItems=16
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type"`

	// problems are what is wrong with the flow, the most urgent first. A condition
	// shows only one of its problems.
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

	// backlog is the number of stored jobs that no worker holds. Absent means not
	// reported.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Backlog *int64 `json:"backlog,omitempty"`

	// inFlight is the number of jobs that workers hold and have not settled.
	// Absent means not reported.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	InFlight *int64 `json:"inFlight,omitempty"`

	// jobs counts the unfinished jobs by what they wait for. Absent means not
	// reported.
	//
	// +optional
	Jobs *JobsStatus `json:"jobs,omitempty"`

	// limitedTasks are the tasks that are suspended, or whose workers declare a limit.
	//
	// +optional
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=320
	LimitedTasks []LimitedTaskStatus `json:"limitedTasks,omitempty"`

	// workers is the number of workers that are bound to the producer. Absent means
	// not reported.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Workers *int32 `json:"workers,omitempty"`

	// deadLetters is the number of jobs that exhausted their attempts or were rejected.
	// They stay until re-driven or dropped. Absent means not reported.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	DeadLetters *int64 `json:"deadLetters,omitempty"`

	// lostJobs is the total number of lost jobs, and never decreases. For a Memory queue
	// it adds up the jobs and dead letters that the producer last reported before each
	// restart or replacement. For other queues it adds up the losses recorded in lastLoss.
	// Absent means not reported yet.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	LostJobs *int64 `json:"lostJobs,omitempty"`

	// memory holds the counts from which lostJobs is computed for a Memory queue.
	//
	// +optional
	Memory *MemoryStatus `json:"memory,omitempty"`

	// orphanedJobs is the number of jobs stored over an hour ago whose submitter never
	// acknowledged the receipt. Absent means not reported.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	OrphanedJobs *int64 `json:"orphanedJobs,omitempty"`

	// lastFailure is the latest failure reported by the condition DeliveryFailed. It
	// remains after a recovery.
	//
	// +optional
	LastFailure *FailureStatus `json:"lastFailure,omitempty"`

	// lastLoss is what was still missing when a change of spec.recoverNonce last
	// resumed the flow on a queue that had lost writes.
	//
	// +optional
	LastLoss *LossStatus `json:"lastLoss,omitempty"`

	// position is the queue's last known write position. A recovery compares the queue
	// with it to detect lost writes.
	//
	// +optional
	Position *PositionStatus `json:"position,omitempty"`

	// intakeURL is where jobs are submitted from inside the cluster.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=512
	IntakeURL string `json:"intakeURL,omitempty"`

	// queue describes the data of the queue. Absent means not reported.
	//
	// +optional
	Queue *QueueStatus `json:"queue,omitempty"`

	// producer shows the active pod and the standbys of a PostgreSQL queue.
	//
	// +optional
	Producer *ProducerStatus `json:"producer,omitempty"`
}

// ProducerStatus describes the producer pods of a shared queue.
type ProducerStatus struct {
	// activePod is the name of the pod that owns the queue. Absent means that no owner is
	// known.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	ActivePod string `json:"activePod,omitempty"`

	// readyStandbys is the number of pods that could take over now.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	ReadyStandbys *int32 `json:"readyStandbys,omitempty"`

	// fencedEpochs are the epochs of the latest producers that lost the queue to another,
	// in ascending order. Each has been reported in an Event.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=16
	// +kubebuilder:validation:items:Minimum=1
	FencedEpochs []int64 `json:"fencedEpochs,omitempty"`
}

// FailureStatus is a failure of delivery.
type FailureStatus struct {
	// reason is the reason of the condition DeliveryFailed at the time.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=64
	Reason string `json:"reason,omitempty"`

	// stage is the step that failed: Load, Store, Accept, Confirm or Protocol.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=16
	Stage string `json:"stage,omitempty"`

	// message is a human-readable description of the failure.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=1024
	Message string `json:"message,omitempty"`

	// time is when the failure was first observed.
	//
	// +optional
	Time metav1.Time `json:"time,omitzero"`

	// recoverNonce is set if the failure was terminal. Once spec.recoverNonce differs from
	// it, the flow resumes and this field is removed.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	RecoverNonce *int64 `json:"recoverNonce,omitempty"`
}

// LossStatus describes writes that a durable queue has lost.
type LossStatus struct {
	// recoverNonce is the spec.recoverNonce that accepted the loss.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	RecoverNonce int64 `json:"recoverNonce,omitempty"`

	// jobs is a lower bound of the number of missing jobs. It is absent if only
	// changes to jobs are known to be missing.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	Jobs int64 `json:"jobs,omitempty"`

	// message names what is missing.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=1024
	Message string `json:"message,omitempty"`
}

// PositionStatus says how far a queue has come.
type PositionStatus struct {
	// queueID identifies the queue.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=256
	QueueID string `json:"queueID,omitempty"`

	// recoverNonce is the spec.recoverNonce under which the queue last ran.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	RecoverNonce int64 `json:"recoverNonce,omitempty"`

	// lastSequence is the sequence of the newest job. It is updated only together
	// with other fields, so it can be behind.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	LastSequence int64 `json:"lastSequence,omitempty"`
}

// QueueStatus describes the data of a queue.
type QueueStatus struct {
	// formatVersion is the version of the format of the stored data.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	FormatVersion int32 `json:"formatVersion,omitempty"`

	// epoch increases each time a producer loads the queue. Only the producer with the
	// latest epoch can write.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	Epoch int64 `json:"epoch,omitempty"`

	// id identifies the queue that the producer loaded last.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=256
	ID string `json:"id,omitempty"`

	// watermark is an opaque record of the queue's write position. A producer compares it
	// with the queue that it loads, to detect lost writes.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=256
	Watermark string `json:"watermark,omitempty"`
}

// MemoryStatus is the account of a Memory queue.
type MemoryStatus struct {
	// podUID is the UID of the producer pod that reported last.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	PodUID string `json:"podUID,omitempty"`

	// heldJobs is how many jobs, dead letters included, the pod held.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	HeldJobs *int64 `json:"heldJobs,omitempty"`

	// lostJobs is the number of jobs lost in restarts of this pod's runtime.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	LostJobs *int64 `json:"lostJobs,omitempty"`
}
