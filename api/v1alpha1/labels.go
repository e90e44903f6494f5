package v1alpha1

// Labels of the objects that the operator makes.
const (
	// LabelFlow is the name of the flow an object belongs to. Workers of several flows
	// lack this label.
	LabelFlow = "workpulling.dev/flow"
	// LabelPullsFromPrefix is the start of a label that ends with a flow's name and
	// marks that flow's workers. A worker of several flows has one for each.
	LabelPullsFromPrefix = "workpulling.dev/flow."
	// LabelPool is the name of the pool a worker pod belongs to. It is never removed, so
	// use it to find logs and owners.
	LabelPool = "workpulling.dev/pool"
	// LabelPoolUID is the UID of the pool a worker pod counts for. It is the only label in
	// status.selector, and is removed when the pod starts to drain, so that autoscalers
	// leave the pod out of their averages. It returns if a scale-up cancels the drain.
	LabelPoolUID = "workpulling.dev/pool-uid"
	// LabelSource is the name of the JobSource an object belongs to.
	LabelSource = "workpulling.dev/source"
	// LabelRole is what a pod does: producer, worker or source.
	LabelRole = "workpulling.dev/role"
	// LabelRevision is the hash of the part of the spec a pod was made from.
	LabelRevision = "workpulling.dev/revision"
	// LabelAnchorOf is the name of the flow or pool whose children an empty
	// ConfigMap protects from early garbage collection.
	LabelAnchorOf = "workpulling.dev/anchor-of"
)

// Labels of namespaces.
const (
	// LabelCAFrom makes the operator keep the ConfigMap workpulling-ca in a namespace,
	// for its submitters. The value is the namespace of the flows that they submit to.
	LabelCAFrom = "workpulling.dev/ca-from"
)

// Values of a worker's label for each flow.
const (
	// PullsFrom is the only value.
	PullsFrom = "true"
)

// LabelPullsFrom is the label of a worker pod that pulls from a flow.
func LabelPullsFrom(flow string) string { return LabelPullsFromPrefix + flow }

// Values of the label role.
const (
	// RoleProducer marks a pod that takes jobs in for a flow. One of a flow's
	// producers owns the queue; with a PostgreSQL queue others may stand by.
	RoleProducer = "producer"
	// RoleWorker marks a pod of a pool.
	RoleWorker = "worker"
	// RoleSource marks the pod of a JobSource.
	RoleSource = "source"
)

// Annotations of pods.
const (
	// AnnotationVictim asks for the removal of a worker: the next scale-down takes the
	// pods that carry it before any other that is busy. Its value is free text. A person
	// or a node autoscaler sets it.
	AnnotationVictim = "workpulling.dev/victim"
	// AnnotationConfiguration is the hash of the configuration that the operator wrote
	// last for a pod. On workers it includes a counter. Its only purpose is to make
	// kubelet refresh the pod's configuration at once.
	AnnotationConfiguration = "workpulling.dev/configuration"
	// AnnotationDraining marks a worker that the operator drains. Its value is the
	// reason, for the reader.
	AnnotationDraining = "workpulling.dev/draining"
	// AnnotationSafeToEvict is the annotation of the Cluster Autoscaler: "false" on a
	// worker that has jobs and on a Memory producer, "true" on a worker without jobs
	// for some minutes, unless the template sets it.
	AnnotationSafeToEvict = "cluster-autoscaler.kubernetes.io/safe-to-evict"
	// AnnotationEvictable marks a worker whose safe-to-evict annotation the operator
	// manages. Without it that annotation is the template's.
	AnnotationEvictable = "workpulling.dev/evictable"
	// AnnotationFlows is the list of the flows that a worker pulls from: their
	// names, sorted and separated by commas.
	AnnotationFlows = "workpulling.dev/flows"
	// AnnotationRuntimeRevision is the hash of the sidecar's image and configuration. It
	// is separate from the label workpulling.dev/revision, because a new sidecar does not
	// change the template (runtime.updatePolicy decides).
	AnnotationRuntimeRevision = "workpulling.dev/runtime-revision"
)

// Values of the annotation evictable.
const (
	// EvictableMaintained is the only value.
	EvictableMaintained = "Maintained"
)

// Annotations of flows, pools and the Secret of the certificate authority.
const (
	// AnnotationRenewBefore holds an RFC 3339 time. From then on, certificates issued
	// before it are replaced: the serving certificate of a flow or pool, or on the Secret,
	// the authority itself. Set it when a key has leaked.
	AnnotationRenewBefore = "workpulling.dev/renew-before"
)

// Annotations of flows and of their volume claims.
const (
	// AnnotationQueueID identifies a durable queue: it is the UID of the flow that
	// created the queue. The operator records it, so that a restored flow finds its
	// jobs. Set it on a flow to adopt a queue of the same namespace and flow name.
	AnnotationQueueID = "workpulling.dev/queue-id"
)

// Annotations of pools and of their ControllerRevisions.
const (
	// AnnotationChangeCause says why the template or the flows of a pool changed.
	// The operator copies it from the pool to the newest revision, where the history
	// of rollouts shows it.
	AnnotationChangeCause = "kubernetes.io/change-cause"
	// AnnotationHTTPHandler is the port and the path that a pool last had with a
	// revision, as JSON on its ControllerRevision. An undo restores them.
	AnnotationHTTPHandler = "workpulling.dev/http-handler"
	// AnnotationTried marks the ControllerRevision of a revision that has had a ready
	// worker. The operator sets it when another revision becomes the newest.
	AnnotationTried = "workpulling.dev/tried"
)

// Annotations of a flow's Lease.
const (
	// AnnotationHalted records the terminal failure of the shared queue's owner. No
	// producer takes over until spec.recoverNonce differs from the value recorded here.
	AnnotationHalted = "workpulling.dev/halted"
)

// Finalizers. In a terminating namespace each is released without waiting.
const (
	// FinalizerFlow keeps a flow until its deletionPolicy is satisfied.
	FinalizerFlow = "workpulling.dev/flow"
	// FinalizerPool keeps a pool until its deleted flows have no runnable jobs and
	// its workers are drained.
	FinalizerPool = "workpulling.dev/pool"
)

const (
	// MaxNameLength is the longest name of a flow or a pool, in characters. It
	// leaves room for the suffixes of Services (63), StatefulSets (52) and pods.
	MaxNameLength = 40
	// DefaultVolumeSize is the size of the volume of a Local queue where the flow
	// has no queue.local.
	DefaultVolumeSize = "10Gi"
	// DefaultMaxProducers is how many producers a worker remembers by default.
	DefaultMaxProducers = 1024
	// DefaultProducerIdleSeconds is how long a silent producer is remembered by default.
	DefaultProducerIdleSeconds = 300
	// DefaultRevisionHistoryLimit is how many earlier revisions are kept by default.
	DefaultRevisionHistoryLimit = 10
	// DrainGraceMarginSeconds is added to the drain timeout in the pod's grace period, so
	// the app can stop after its last job.
	DrainGraceMarginSeconds = 30
)
