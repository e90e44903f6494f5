package v1alpha1

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// WorkerPool is an elastic set of uniform workers that pull jobs from flows.
// Scaling down picks the least busy workers and lets each finish what it runs.
//
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:subresource:scale:specpath=.spec.replicas,statuspath=.status.replicas,selectorpath=.status.selector
// +kubebuilder:resource:path=workerpools,singular=workerpool,shortName=wpool,categories=workpulling
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name="Desired",type=integer,JSONPath=`.spec.replicas`
// +kubebuilder:printcolumn:name="Current",type=integer,JSONPath=`.status.replicas`
// +kubebuilder:printcolumn:name="Busy",type=integer,JSONPath=`.status.busy`
// +kubebuilder:printcolumn:name="Draining",type=integer,JSONPath=`.status.draining`
// +kubebuilder:printcolumn:name="Flows",type=string,priority=1,JSONPath=`.spec.flows`
// +kubebuilder:printcolumn:name="Updated",type=integer,priority=1,JSONPath=`.status.updated`
// +kubebuilder:printcolumn:name="Revision",type=string,priority=1,JSONPath=`.status.updateRevision`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:validation:XValidation:rule="size(self.metadata.name) <= 40",message="metadata.name must be at most 40 characters: the names of pods are built from it"
// +kubebuilder:validation:XValidation:rule="self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",message="metadata.name must start with a letter and hold only lower-case letters, digits and '-': it becomes a part of host names"
type WorkerPool struct {
	metav1.TypeMeta `json:",inline"`

	// metadata is the standard object metadata.
	//
	// +optional
	metav1.ObjectMeta `json:"metadata,omitzero"`

	// spec is the desired behaviour of the pool.
	//
	// +required
	Spec WorkerPoolSpec `json:"spec,omitzero"`

	// status is what the operator last observed of the pool.
	//
	// +optional
	// +kubebuilder:default={"observedGeneration":-1}
	Status WorkerPoolStatus `json:"status,omitzero"`
}

// WorkerPoolList is a list of pools.
//
// +kubebuilder:object:root=true
type WorkerPoolList struct {
	metav1.TypeMeta `json:",inline"`

	// metadata is the standard list metadata.
	//
	// +optional
	metav1.ListMeta `json:"metadata,omitzero"`

	// items are the pools of the list.
	Items []WorkerPool `json:"items"`
}

// WorkerPoolSpec is the desired behaviour of a pool.
//
// +kubebuilder:validation:XValidation:rule="self.dedup.maxProducers == 0 || self.dedup.maxProducers >= size(self.flows)",message="dedup.maxProducers must be 0 or at least the number of flows: a worker talks to a producer of each"
// +kubebuilder:validation:XValidation:rule="self.dedup.producerIdleSeconds == 0 || self.dedup.producerIdleSeconds * 100 >= self.resendIntervalMilliseconds",message="dedup.producerIdleSeconds must be 0 or at least 10 times resendIntervalMilliseconds: a producer that still resends must not be forgotten"
// +kubebuilder:validation:XValidation:rule="!has(self.template.spec.terminationGracePeriodSeconds) || self.template.spec.terminationGracePeriodSeconds >= (has(self.drain.timeoutSeconds) ? self.drain.timeoutSeconds : 1) + 30",message="template.spec.terminationGracePeriodSeconds must be at least drain.timeoutSeconds + 30 (31 if that is absent), or left out: the pool then sets it"
// +kubebuilder:validation:XValidation:rule="!has(self.handler.command) || size(self.template.spec.containers) <= 1 || self.template.spec.containers.exists(c, c.name == 'app')",message="handler.command needs a container named app if the template has several containers: the command runs there"
// +kubebuilder:validation:XValidation:rule="!has(self.handler.command) || self.template.spec.containers.all(c, (c.name != 'app' && size(self.template.spec.containers) > 1) || (!has(c.command) && !has(c.args)))",message="the container that runs handler.command must not set command or args: move them to handler.command.argv"
// +kubebuilder:validation:XValidation:rule="!has(self.handler.command) || self.template.spec.containers.all(c, (c.name != 'app' && size(self.template.spec.containers) > 1) || ((!has(c.startupProbe) || has(c.startupProbe.exec)) && (!has(c.readinessProbe) || has(c.readinessProbe.exec)) && (!has(c.livenessProbe) || has(c.livenessProbe.exec))))",message="the container that runs handler.command can have only exec probes: it runs no server"
// +kubebuilder:validation:XValidation:rule="!has(self.autoscaling) || !has(self.scaleToZero)",message="scaleToZero must be left out if autoscaling is set: autoscaling.minReplicas 0 scales to zero"
type WorkerPoolSpec struct {
	// flows are the names of the flows, in the namespace of the pool, that its
	// workers pull from. Jobs of all flows share the concurrency of a worker in
	// turn. A flow that is missing or suspended does not stop the others. Changing
	// the set replaces the workers by a rollout.
	//
	// +required
	// +listType=set
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=16
	// +kubebuilder:validation:items:MinLength=1
	// +kubebuilder:validation:items:MaxLength=40
	// +kubebuilder:validation:items:Pattern=`^[a-z]([-a-z0-9]*[a-z0-9])?$`
	Flows []string `json:"flows,omitempty"`

	// replicas is the desired number of workers. You, an HPA or KEDA can set it through
	// the scale subresource. With autoscaling or scaleToZero, the operator sets it.
	// Defaults to 1.
	//
	// +optional
	// +kubebuilder:default=1
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=10000
	Replicas *int32 `json:"replicas,omitempty"`

	// template is the pod of a worker: the app that handles jobs. The runtime is
	// added as a sidecar. Changing it replaces the workers by a rollout.
	//
	// +required
	// +kubebuilder:validation:XValidation:rule="size(self.spec.containers) > 0",message="spec.containers must hold at least one container"
	// +kubebuilder:validation:XValidation:rule="!has(self.spec.restartPolicy) || self.spec.restartPolicy == 'Always'",message="spec.restartPolicy must be Always: the pod runs until the operator replaces it"
	// +kubebuilder:validation:XValidation:rule="!has(self.spec.activeDeadlineSeconds)",message="spec.activeDeadlineSeconds must be left out: the pod is long-lived"
	// +kubebuilder:validation:XValidation:rule="!has(self.spec.hostNetwork) || !self.spec.hostNetwork",message="spec.hostNetwork must be left out: the ports of the sidecar belong to the pod"
	// +kubebuilder:validation:XValidation:rule="(!has(self.spec.shareProcessNamespace) || !self.spec.shareProcessNamespace) && (!has(self.spec.hostPID) || !self.spec.hostPID)",message="spec.shareProcessNamespace and spec.hostPID must be left out: they would show the sidecar's token and keys to the app"
	// +kubebuilder:validation:XValidation:rule="self.spec.containers.all(c, !has(c.ports) || c.ports.all(p, !(p.containerPort in [9440, 9441, 9443, 9444]))) && (!has(self.spec.initContainers) || self.spec.initContainers.all(c, !has(c.ports) || c.ports.all(p, !(p.containerPort in [9440, 9441, 9443, 9444]))))",message="ports 9440, 9441, 9443 and 9444 belong to the sidecar"
	// +kubebuilder:validation:XValidation:rule="self.spec.containers.all(c, !c.name.startsWith('workpulling-')) && (!has(self.spec.initContainers) || self.spec.initContainers.all(c, !c.name.startsWith('workpulling-')))",message="container names that start with workpulling- are reserved"
	// +kubebuilder:validation:XValidation:rule="!has(self.spec.volumes) || self.spec.volumes.all(v, !v.name.startsWith('workpulling-'))",message="volume names that start with workpulling- are reserved"
	// +kubebuilder:validation:XValidation:rule="!has(self.metadata) || ((!has(self.metadata.labels) || self.metadata.labels.all(k, !k.startsWith('workpulling.dev/'))) && (!has(self.metadata.annotations) || self.metadata.annotations.all(k, !k.startsWith('workpulling.dev/'))))",message="labels and annotations that start with workpulling.dev/ are reserved"
	Template corev1.PodTemplateSpec `json:"template,omitzero"`

	// flowControlWindow is how many jobs of each flow a worker may hold, running or
	// prefetched. A greater concurrency raises it, and the flow's maxFlowControlWindow
	// caps it. Defaults to 50.
	//
	// +optional
	// +kubebuilder:default=50
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=10000
	FlowControlWindow int32 `json:"flowControlWindow,omitempty"`

	// resendIntervalMilliseconds is how long a worker that receives nothing waits before
	// it asks again for jobs and lost messages. Defaults to 2000.
	//
	// +optional
	// +kubebuilder:default=2000
	// +kubebuilder:validation:Minimum=100
	// +kubebuilder:validation:Maximum=60000
	ResendIntervalMilliseconds int32 `json:"resendIntervalMilliseconds,omitempty"`

	// concurrency is how many jobs a worker runs at once, of all flows together. To run
	// jobs in order, set the flow's keys.ordering. Defaults to 1.
	//
	// +optional
	// +kubebuilder:default=1
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=1000
	Concurrency int32 `json:"concurrency,omitempty"`

	// dedup limits a worker's record of finished jobs, which it keeps for each producer.
	// Forgetting one loses no job, but a finished job may run again.
	//
	// +optional
	// +kubebuilder:default={maxProducers: 1024, producerIdleSeconds: 300}
	Dedup DedupSpec `json:"dedup,omitzero"`

	// handler is how the sidecar passes a job to the app: exactly one of http, stream and
	// command. Defaults to http on port 8080.
	//
	// +optional
	// +kubebuilder:default={http: {port: 8080}}
	Handler HandlerSpec `json:"handler,omitzero"`

	// drain governs how a worker stops.
	//
	// +optional
	// +kubebuilder:default={}
	Drain DrainSpec `json:"drain,omitzero"`

	// maxJobsPerWorker is the most jobs that one worker starts, of all flows together.
	// The worker is replaced when they have ended, so with 1 each job gets a fresh pod.
	// Such a pool stops while the operator is down, and replaces workers whose runtime
	// may ignore the limit. Absent means no limit.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=1000000000
	MaxJobsPerWorker int32 `json:"maxJobsPerWorker,omitempty"`

	// brokenWorkerPolicy is what happens to a worker that fails jobs which its peers
	// finish. Replace drains and replaces it. Keep leaves the pod for debugging, where it
	// gets only trial jobs. Absent means Replace.
	//
	// +optional
	BrokenWorkerPolicy BrokenWorkerPolicy `json:"brokenWorkerPolicy,omitempty"`

	// update limits how many workers a rollout replaces at once.
	//
	// +optional
	// +kubebuilder:default={maxSurge: "25%", maxUnavailable: "25%"}
	Update UpdateSpec `json:"update,omitzero"`

	// autoscaling lets the operator set replicas to the number of workers that the
	// running and runnable jobs need. If a HorizontalPodAutoscaler or a ScaledObject
	// targets the pool too, the operator only wakes it from 0. The condition
	// ScalingActive reports the state.
	//
	// +optional
	Autoscaling AutoscalingSpec `json:"autoscaling,omitzero"`

	// scaleToZero lets the operator switch replicas between 0 and 1. A pool at 0 is set to
	// 1 when a job waits in one of its flows, whoever set it to 0. An idle pool at 1 is
	// set to 0, unless a HorizontalPodAutoscaler or a ScaledObject targets it. Absent
	// means that only autoscaling or an outside autoscaler wakes the pool.
	// The condition ScalingActive reports the state.
	//
	// +optional
	ScaleToZero *ScaleToZeroSpec `json:"scaleToZero,omitempty"`

	// jobsMaySubmit makes the pool's pods part of the app of each of its flows, without a
	// Role: they may submit, look up and list jobs there. Their containers get a token and
	// the CA. The right does not keep the pool from scaling to zero. Changing it replaces
	// the workers by a rollout, but disabling it ends the right at once. Absent means Disabled.
	//
	// +optional
	JobsMaySubmit Switch `json:"jobsMaySubmit,omitempty"`

	// submitsOnlyFromJobs declares that the workers submit jobs only while they run one.
	// The pool can then scale to zero although its ServiceAccount may submit to its own
	// flows. Leave it out if the pods also submit from a server or a timer, which would
	// stop with the last worker. Changing it replaces no worker. Absent means Disabled.
	//
	// +optional
	SubmitsOnlyFromJobs Switch `json:"submitsOnlyFromJobs,omitempty"`

	// paused holds every rollout of the pool while it is Enabled. Scaling and the
	// replacement of lost workers go on, with the template of status.currentRevision
	// unless flows has changed since, or handler.command was added or removed.
	// Defaults to Disabled.
	//
	// +optional
	// +kubebuilder:default=Disabled
	Paused Switch `json:"paused,omitempty"`

	// revisionHistoryLimit is how many earlier revisions of template and flows are kept as
	// ControllerRevisions for rollback. Revisions that still have workers are kept in
	// addition. Defaults to 10.
	//
	// +optional
	// +kubebuilder:default=10
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=1000
	RevisionHistoryLimit *int32 `json:"revisionHistoryLimit,omitempty"`

	// runtime configures the sidecar of the workers.
	//
	// +optional
	// +kubebuilder:default={}
	Runtime WorkerRuntimeSpec `json:"runtime,omitzero"`

	// inheritedMetadata is added to every object that the operator makes for this
	// pool, pods included. More specific metadata, such as a template's, wins.
	// A change replaces no worker.
	//
	// +optional
	// +kubebuilder:validation:XValidation:rule="!has(self.labels) || self.labels.all(k, !(k in ['controller-revision-hash', 'pod-template-hash']) && !k.startsWith('statefulset.kubernetes.io/') && !k.startsWith('apps.kubernetes.io/'))",message="controller-revision-hash, pod-template-hash and labels that start with statefulset.kubernetes.io/ or apps.kubernetes.io/ are reserved"
	// +kubebuilder:validation:XValidation:rule="!has(self.annotations) || self.annotations.all(k, k != 'kubectl.kubernetes.io/restartedAt' && k != 'kubernetes.io/change-cause' && !k.startsWith('deployment.kubernetes.io/'))",message="kubectl.kubernetes.io/restartedAt, kubernetes.io/change-cause and annotations that start with deployment.kubernetes.io/ are reserved"
	InheritedMetadata *ObjectMetadata `json:"inheritedMetadata,omitempty"`
}

// BrokenWorkerPolicy decides whether a broken worker is replaced.
//
// +kubebuilder:validation:Enum=Replace;Keep
type BrokenWorkerPolicy string

const (
	// BrokenWorkerReplace drains and replaces a broken worker.
	BrokenWorkerReplace BrokenWorkerPolicy = "Replace"
	// BrokenWorkerKeep leaves a broken worker in its pool.
	BrokenWorkerKeep BrokenWorkerPolicy = "Keep"
)

// AutoscalingSpec is how the operator sizes a pool.
//
// +kubebuilder:validation:XValidation:rule="!has(self.minReplicas) || self.minReplicas <= self.maxReplicas",message="minReplicas must not be greater than maxReplicas"
type AutoscalingSpec struct {
	// minReplicas is how many workers stay when there are no jobs. Defaults to 0.
	//
	// +optional
	// +kubebuilder:default=0
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=10000
	MinReplicas *int32 `json:"minReplicas,omitempty"`

	// maxReplicas is the upper limit of replicas.
	//
	// +required
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=10000
	MaxReplicas int32 `json:"maxReplicas,omitempty"`

	// scaleDownDelaySeconds is how long a worker is kept once it is no longer needed. With
	// targetWaitSeconds it is an upper limit. A change of the operator's leader restarts
	// the delay. Absent means that idle workers leave as the load falls, and within 300
	// seconds.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=86400
	ScaleDownDelaySeconds *int32 `json:"scaleDownDelaySeconds,omitempty"`

	// targetWaitSeconds sizes the pool to the fewest workers with which runnable jobs
	// start within this time, from measured arrivals, job lengths and worker start
	// times. Absent means up to one slot for each running or runnable job.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=86400
	TargetWaitSeconds int32 `json:"targetWaitSeconds,omitempty"`

	// spareSlots is how many idle slots are kept until the pool has had no job for
	// scaleDownDelaySeconds, or else 300 seconds. Absent means 0.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=10000
	SpareSlots *int32 `json:"spareSlots,omitempty"`

	// preference ranks the pools of a flow. Demand goes to the highest, and what
	// exceeds its maxReplicas or cannot be scheduled passes to the next. Absent means
	// 0, which is also the preference of pools without autoscaling.
	//
	// +optional
	// +kubebuilder:validation:Minimum=-1000
	// +kubebuilder:validation:Maximum=1000
	Preference *int32 `json:"preference,omitempty"`

	// fallbackAfterSeconds is how long workers may fail to be scheduled or started
	// before their demand passes to pools of a lower preference. Absent means 120,
	// so that a node can start.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=86400
	FallbackAfterSeconds int32 `json:"fallbackAfterSeconds,omitempty"`
}

// ScaleToZeroSpec is when the last worker of a pool goes.
type ScaleToZeroSpec struct {
	// idleSeconds is how long the worker must be idle, with no job waiting or in flight in
	// any of its flows, before the pool is set to 0. A change of the operator's leader
	// restarts the timer. Defaults to 300.
	//
	// +optional
	// +kubebuilder:default=300
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=86400
	IdleSeconds int32 `json:"idleSeconds,omitempty"`
}

// DedupSpec bounds what a worker remembers about producers: which of their jobs
// it has settled, and outcomes they have not taken over. Each queue that ever
// delivered to the worker is one producer. Forgetting one loses no job; at worst
// a job that had finished runs once more.
type DedupSpec struct {
	// maxProducers is how many producers a worker remembers. Above it, the least recently
	// active one is forgotten. 0 means no limit. Defaults to 1024.
	//
	// +optional
	// +kubebuilder:default=1024
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=1000000
	MaxProducers *int32 `json:"maxProducers,omitempty"`

	// producerIdleSeconds is how long a silent producer is remembered; removal can take up
	// to twice as long. A worker with unstored outcomes waits at least an hour, and for as long
	// as it drains. 0 means no limit. Defaults to 300.
	//
	// +optional
	// +kubebuilder:default=300
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=31536000
	ProducerIdleSeconds *int32 `json:"producerIdleSeconds,omitempty"`
}

// WorkerRuntimeSpec configures the sidecar of the workers.
type WorkerRuntimeSpec struct {
	// resources are the compute resources of the sidecar. New workers have them; running
	// ones get them as updatePolicy says. Absent means the operator's default: requests of
	// 50m CPU and 64Mi memory and a memory limit of 512Mi, unless the chart's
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

	// updatePolicy decides when running workers are replaced to get new resources, or the
	// new sidecar after an upgrade of the operator. OnNextRollout waits until template or
	// flows change. Rolling starts a rollout at once. New workers, including replacements,
	// always get the latest settings. Defaults to OnNextRollout.
	//
	// +optional
	// +kubebuilder:default=OnNextRollout
	// +kubebuilder:validation:Enum=OnNextRollout;Rolling
	UpdatePolicy UpdatePolicy `json:"updatePolicy,omitempty"`
}

// HandlerSpec is how the sidecar hands a job to the app: by http, by stream or by
// command. Adding or removing command, or changing its argv, replaces the workers
// by a rollout. Other changes replace no worker: running jobs end as they began.
//
// +kubebuilder:validation:XValidation:rule="[has(self.http), has(self.stream), has(self.command)].exists_one(set, set) || has(self.http) && has(self.stream) != has(self.command) && oldSelf.hasValue() && has(oldSelf.value().http) && oldSelf.value().http == self.http",optionalOldSelf=true,message="exactly one handler must be set: http or stream or command; if your file has only one, the pool keeps another that a different tool has set: apply the pool's previous file with this tool first, or set the other handler to null with kubectl patch"
// +kubebuilder:validation:XValidation:rule="!has(self.forceCancelAfterSeconds) || !has(self.hangPolicy) || self.hangPolicy != 'Wait'",message="forceCancelAfterSeconds needs the hangPolicy Restart or Disconnect"
type HandlerSpec struct {
	// http posts each job to the app as a CloudEvent in binary mode. A 2xx answer
	// confirms the job. If an edit adds stream or command, the operator removes http.
	//
	// +optional
	HTTP *HTTPHandlerSpec `json:"http,omitempty"`

	// stream delivers jobs in batches over gRPC streams. The app opens them on the Unix
	// socket named by the environment variable WORKPULLING_SOCKET.
	//
	// +optional
	Stream *StreamHandlerSpec `json:"stream,omitempty"`

	// command runs a program for each job, in the template's only container or the
	// one named app, instead of that container's entrypoint. The payload is standard
	// input and the result is standard output. Exit code 0 confirms the job, 65
	// rejects it, and any other fails the attempt.
	//
	// +optional
	Command *CommandHandlerSpec `json:"command,omitempty"`

	// hangPolicy is what happens when a handler has not answered a grace period
	// after its timeout (the timeout again, at most 60 s). Restart finishes the
	// worker's other jobs and replaces its pod. Disconnect gives up the request and
	// frees the slot, although the app may still run the job. Wait keeps the slot
	// until the app answers. Absent means Restart.
	//
	// +optional
	HangPolicy HangPolicy `json:"hangPolicy,omitempty"`

	// forceCancelAfterSeconds forces every cancellation: hangPolicy applies to a
	// handler that has not answered this long after it was told to stop. Under Restart,
	// anybody who may cancel a job can then replace a worker. Absent means that a
	// cancelled handler may run until its timeout.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=86400
	ForceCancelAfterSeconds int32 `json:"forceCancelAfterSeconds,omitempty"`
}

// HangPolicy is what happens to a handler that does not answer after its timeout.
//
// +kubebuilder:validation:Enum=Restart;Disconnect;Wait
type HangPolicy string

const (
	// HangRestart replaces the worker after its other jobs.
	HangRestart HangPolicy = "Restart"
	// HangDisconnect gives up the request and frees the slot.
	HangDisconnect HangPolicy = "Disconnect"
	// HangWait keeps the slot until the app answers.
	HangWait HangPolicy = "Wait"
)

// HTTPHandlerSpec is where and how jobs are posted to the app.
//
// +kubebuilder:validation:XValidation:rule="!(self.port in [9440, 9441, 9443, 9444])",message="ports 9440, 9441, 9443 and 9444 belong to the sidecar"
// +kubebuilder:validation:XValidation:rule="!has(self.rejectStatuses) || !has(self.delayStatuses) || !self.rejectStatuses.exists(s, s in self.delayStatuses)",message="a status cannot be in both rejectStatuses and delayStatuses"
type HTTPHandlerSpec struct {
	// port is the port of the app, on the loopback address of the pod. Defaults to 8080.
	//
	// +optional
	// +kubebuilder:default=8080
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=65535
	Port int32 `json:"port,omitempty"`

	// path is the path that jobs are posted to. Defaults to /.
	//
	// +optional
	// +kubebuilder:default="/"
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=1024
	// +kubebuilder:validation:Pattern=`^/[^\s#]*$`
	Path string `json:"path,omitempty"`

	// timeoutSeconds is how long the app may take for one job. A job that takes
	// longer has failed and is tried again elsewhere. Defaults to 60.
	//
	// +optional
	// +kubebuilder:default=60
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=86400
	TimeoutSeconds int32 `json:"timeoutSeconds,omitempty"`

	// rejectStatuses are statuses that make a job a dead letter at once, as 422 does.
	// List only those that the job itself causes, such as 400 and 413.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=32
	// +kubebuilder:validation:items:Minimum=400
	// +kubebuilder:validation:items:Maximum=599
	RejectStatuses *[]int32 `json:"rejectStatuses,omitempty"`

	// delayStatuses are statuses that put a job off without using an attempt, such as
	// 429 and 503. Without Retry-After, the wait grows from 1 to 30 seconds while
	// the app gives no other answer.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=32
	// +kubebuilder:validation:items:Minimum=400
	// +kubebuilder:validation:items:Maximum=599
	DelayStatuses *[]int32 `json:"delayStatuses,omitempty"`
}

// StreamHandlerSpec is how jobs go to an app that opens streams.
type StreamHandlerSpec struct {
	// timeoutSeconds is how long the app may take for one job. A job that takes
	// longer has failed and is tried again elsewhere. Defaults to 60.
	//
	// +optional
	// +kubebuilder:default=60
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=86400
	TimeoutSeconds int32 `json:"timeoutSeconds,omitempty"`
}

// CommandHandlerSpec is the program that runs for each job.
type CommandHandlerSpec struct {
	// argv is the program and its arguments. No shell interprets them. As in a
	// container's command, $(NAME) is replaced by the container's variable NAME. A
	// job's attributes are never substituted: they are in the program's environment.
	//
	// +required
	// +listType=atomic
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=256
	// +kubebuilder:validation:items:MaxLength=32768
	// +kubebuilder:validation:XValidation:rule="size(self) == 0 || size(self[0]) > 0",message="the first item must name a program"
	Argv []string `json:"argv,omitempty"`

	// timeoutSeconds is how long the program may run for one job. Its process group
	// is then ended, and the attempt has failed. Defaults to 60.
	//
	// +optional
	// +kubebuilder:default=60
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=86400
	TimeoutSeconds int32 `json:"timeoutSeconds,omitempty"`

	// drainSignal is sent once to each running program when its worker begins to
	// drain, so that it can save a checkpoint. Absent means that none is sent.
	//
	// +optional
	// +kubebuilder:validation:Enum=SIGTERM;SIGINT;SIGHUP;SIGUSR1;SIGUSR2
	DrainSignal string `json:"drainSignal,omitempty"`
}

// DrainSpec governs how a worker stops.
type DrainSpec struct {
	// timeoutSeconds is how long a draining worker may take to finish the jobs it
	// runs. Jobs it has not started go back at once. Absent means the handler's
	// timeout plus 10 s, at least 120 s, and at most the template's
	// terminationGracePeriodSeconds minus 30 s if that is set. If it is absent,
	// scale-downs and rollouts also wait for a job that extends its timeout: without
	// limit, or up to that grace period minus 30 s. Evictions and the pool's deletion
	// do not.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=86400
	TimeoutSeconds int32 `json:"timeoutSeconds,omitempty"`
}

// UpdateSpec is the pace of a rollout, with the meaning of a Deployment's.
//
// +kubebuilder:validation:XValidation:rule="!(string(self.maxSurge) in ['0', '0%'] && string(self.maxUnavailable) in ['0', '0%'])",message="maxSurge and maxUnavailable must not both be 0: a rollout could never start"
type UpdateSpec struct {
	// maxSurge is how many workers may exist above replicas during a rollout, as a
	// number or as a percentage of replicas, rounded up. With 0, workers that a rollout
	// drains count against maxReplicas, or else against replicas. With other values,
	// draining workers come on top, without limit. Defaults to 25%.
	//
	// +optional
	// +kubebuilder:default="25%"
	// +kubebuilder:validation:XValidation:rule="type(self) == string ? self.matches('^(100|[1-9]?[0-9])%$') : self >= 0",message="must be a whole number of at least 0 or a percentage from 0% to 100%"
	MaxSurge *intstr.IntOrString `json:"maxSurge,omitempty"`

	// maxUnavailable is how many workers may be missing from replicas during a
	// rollout, as a number or as a percentage of replicas, rounded down. Defaults to 25%.
	//
	// +optional
	// +kubebuilder:default="25%"
	// +kubebuilder:validation:XValidation:rule="type(self) == string ? self.matches('^(100|[1-9]?[0-9])%$') : self >= 0",message="must be a whole number of at least 0 or a percentage from 0% to 100%"
	MaxUnavailable *intstr.IntOrString `json:"maxUnavailable,omitempty"`
}

// WorkerPoolStatus is what the operator last observed of a pool.
type WorkerPoolStatus struct {
	// conditions are Ready, FlowAccepted, Progressing, ScalingActive, Drained,
	// DrainCoversJobs and RolledOut.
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

	// replicas is the number of live workers that are not draining. Autoscalers
	// read it.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Replicas *int32 `json:"replicas,omitempty"`

	// selector selects the workers that replicas counts, in the text form of a
	// label selector. It is set by the first write of the status and is unique in
	// the namespace.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=512
	Selector string `json:"selector,omitempty"`

	// ready is the number of workers counted in replicas whose app is ready.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Ready *int32 `json:"ready,omitempty"`

	// updated is the number of workers counted in replicas that have the newest revision.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Updated *int32 `json:"updated,omitempty"`

	// registered is the number of workers that are bound to any of the flows.
	// Absent means not reported.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Registered *int32 `json:"registered,omitempty"`

	// busy is the number of workers that run at least one job. Absent means not
	// reported.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Busy *int32 `json:"busy,omitempty"`

	// draining is the number of workers that finish their jobs before they are
	// deleted.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Draining *int32 `json:"draining,omitempty"`

	// currentRevision is the revision that the last finished rollout ended on.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	CurrentRevision string `json:"currentRevision,omitempty"`

	// updateRevision is the revision that the spec asks for. It differs from
	// currentRevision while a rollout goes on.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	UpdateRevision string `json:"updateRevision,omitempty"`

	// lastGoodRevision is the latest revision that has passed the first step of a rollout.
	// New workers get it while those of updateRevision fail to start. If those fail their
	// jobs, new workers get it only while it still has a worker.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	LastGoodRevision string `json:"lastGoodRevision,omitempty"`

	// previousGoodRevision is present while lastGoodRevision has passed without finishing
	// a job. If it fails one first, this revision becomes the last good one again.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	PreviousGoodRevision string `json:"previousGoodRevision,omitempty"`

	// failingFlows are the flows whose jobs updateRevision fails, unlike the revision
	// before it. They hold the rollout, also after a restart of their producers.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=16
	// +kubebuilder:validation:items:MinLength=1
	// +kubebuilder:validation:items:MaxLength=40
	FailingFlows []string `json:"failingFlows,omitempty"`

	// fallback is present while new workers get lastGoodRevision.
	//
	// +optional
	Fallback RevisionFallback `json:"fallback,omitzero"`

	// rolloutPeakReady is the highest number of ready workers in the current rollout. An
	// old worker is removed to make room only while that many are ready.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	RolloutPeakReady int32 `json:"rolloutPeakReady,omitempty"`

	// brokenReplacements is present for two hours after a broken worker was replaced.
	//
	// +optional
	BrokenReplacements BrokenReplacements `json:"brokenReplacements,omitzero"`

	// preemption is present while the pool is limited because it has preempted a producer.
	//
	// +optional
	Preemption ProducerPreemption `json:"preemption,omitzero"`

	// workerStartSeconds is how long recent workers took from creation to readiness.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	WorkerStartSeconds int32 `json:"workerStartSeconds,omitempty"`

	// shortage is present while a pool that shares a flow cannot get more workers.
	// The other pools then take over the jobs that it has no workers for.
	//
	// +optional
	Shortage WorkerShortage `json:"shortage,omitzero"`

	// replicaRange is present if the pool shares a flow and is not sized by
	// spec.autoscaling. It has the limits of its HorizontalPodAutoscaler, or else
	// follows from replicas and scaleToZero.
	//
	// +optional
	ReplicaRange ReplicaRange `json:"replicaRange,omitzero"`
}

// BrokenReplacements is the back-off of the replacement of broken workers.
type BrokenReplacements struct {
	// rounds counts the recent occasions on which broken workers were replaced. Each
	// doubles the delay before the next, from a minute to an hour.
	//
	// +required
	// +kubebuilder:validation:Minimum=1
	Rounds int32 `json:"rounds,omitempty"`

	// lastTime is when the latest round began.
	//
	// +required
	LastTime metav1.Time `json:"lastTime,omitempty,omitzero"`
}

// ProducerPreemption records that the scheduler removed a producer to make room for a worker.
type ProducerPreemption struct {
	// flow is the flow of that producer.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=40
	Flow string `json:"flow,omitempty"`

	// maxPods is how many of the pool's pods fitted beside the producer.
	//
	// +required
	// +kubebuilder:validation:Minimum=0
	MaxPods *int32 `json:"maxPods,omitempty"`

	// specHash identifies the specs of the pool and the flow. The limit ends when they change.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	SpecHash string `json:"specHash,omitempty"`

	// time is when the producer was preempted.
	//
	// +required
	Time metav1.Time `json:"time,omitempty,omitzero"`
}

// ReplicaRange is how small and how large a pool can become.
type ReplicaRange struct {
	// min is the lowest number of replicas.
	//
	// +required
	// +kubebuilder:validation:Minimum=0
	Min *int32 `json:"min,omitempty"`

	// max is the highest number of replicas.
	//
	// +required
	// +kubebuilder:validation:Minimum=0
	Max *int32 `json:"max,omitempty"`
}

// RevisionFallback records that the workers of a pool's newest revision failed to start.
type RevisionFallback struct {
	// problem describes why the workers of updateRevision failed to start.
	//
	// +required
	Problem Problem `json:"problem,omitzero"`

	// retryTime is the earliest time at which updateRevision is tried again.
	//
	// +required
	RetryTime metav1.Time `json:"retryTime,omitempty,omitzero"`
}

// WorkerShortage describes a pool whose workers cannot all be created, scheduled or started.
type WorkerShortage struct {
	// since is when the shortage began.
	//
	// +required
	Since metav1.Time `json:"since,omitempty,omitzero"`

	// workers is the number of workers that are ready or are starting on a node.
	//
	// +required
	// +kubebuilder:validation:Minimum=0
	Workers *int32 `json:"workers,omitempty"`
}
