package v1alpha1

// The reference docs/reference/conditions.md is generated from the constants of
// this file: one table for each block, one row for each constant.

// Condition types of a flow
const (
	// ConditionReady is True when the object does what its spec asks. For a flow: jobs are
	// stored and delivered, or it is suspended. For a pool: all desired workers are ready,
	// or it is autoscaled, has its minimum and only grows.
	// Its reason is that of the first other condition that blocks it.
	ConditionReady = "Ready"
	// ConditionProducerAvailable is True when the producer pod runs and reports to
	// the operator.
	ConditionProducerAvailable = "ProducerAvailable"
	// ConditionQueueAvailable is True when the queue is loaded and takes jobs.
	ConditionQueueAvailable = "QueueAvailable"
	// ConditionWorkersBound is True when at least one worker is bound to the flow.
	ConditionWorkersBound = "WorkersBound"
	// ConditionDeliveryFailed is True when the flow has stopped delivering, or has
	// a job that cannot be settled, and a person has to look. Its reason names the
	// stage of the failure.
	ConditionDeliveryFailed = "DeliveryFailed"
	// ConditionTokensVerified is True when the producer can verify tokens. Its reason says
	// how. While it is False, new workers and submitters are refused; bound workers
	// continue.
	ConditionTokensVerified = "TokensVerified"
	// ConditionIntakeAuthenticated is True when every caller of the intake presents a
	// token, and False while pods of the namespace may submit without one, which
	// spec.intake.authentication decides. This does not affect Ready.
	ConditionIntakeAuthenticated = "IntakeAuthenticated"
	// ConditionHasDeadLetters is True when jobs wait for a person to re-drive or
	// drop them.
	ConditionHasDeadLetters = "HasDeadLetters"
	// ConditionDeliveryStalled is True when stored jobs do not move although workers
	// are bound. The message gives the cause.
	ConditionDeliveryStalled = "DeliveryStalled"
	// ConditionHasStrandedJobs is True when the store holds unfinished jobs under
	// the flow's namespace and name but another queue id.
	ConditionHasStrandedJobs = "HasStrandedJobs"
	// ConditionFeaturesSupported is False when a runtime is older than the operator
	// supports, or ignores a field of the spec. The message holds the command that
	// updates it.
	ConditionFeaturesSupported = "FeaturesSupported"
)

// Condition types of a flow (present only while its spec needs them)
const (
	// ConditionHasBlockedKeys is True when the jobs of a strictly ordered key wait
	// behind a dead letter.
	ConditionHasBlockedKeys = "HasBlockedKeys"
	// ConditionCallbackFailing is True when spec.callback.url does not accept
	// outcomes. Jobs still run, and their outcomes are kept.
	ConditionCallbackFailing = "CallbackFailing"
)

// Condition types of every kind for kstatus (present only while True)
const (
	// ConditionReconciling is True while the object has not reached its spec and can
	// still do so without a person, such as during a rollout.
	ConditionReconciling = "Reconciling"
	// ConditionStalled is True when the object cannot reach its spec until a person acts.
	// The reason is that of the blocking condition.
	ConditionStalled = "Stalled"
)

// Condition types of a pool (besides Ready)
const (
	// ConditionFlowAccepted is True when every flow of the pool exists and takes its
	// workers. Its reason is the worst among the flows: missing, not allowed, being
	// deleted, suspended, then capped. Its message names each such flow. While it is
	// False, the workers pull from the other flows.
	ConditionFlowAccepted = "FlowAccepted"
	// ConditionProgressing is True while workers are made, replaced or removed, and
	// False when the pool is at rest or cannot go on.
	ConditionProgressing = "Progressing"
	// ConditionRolledOut is True when every worker that there is room for is ready,
	// and has the newest revision and settings. It stays True while an autoscaled pool
	// grows from its minimum.
	ConditionRolledOut = "RolledOut"
	// ConditionScalingActive is True while something decides how many workers there
	// are: the autoscaler that targets the pool, whose own condition it mirrors, or
	// the operator, where spec.autoscaling or spec.scaleToZero is set.
	ConditionScalingActive = "ScalingActive"
	// ConditionDrained is True when no worker is draining, and False while at least
	// one finishes its jobs or its pod terminates.
	ConditionDrained = "Drained"
	// ConditionDrainCoversJobs is True when the drain timeout is at least the
	// handler timeout and the workers' grace periods allow for it, so that no
	// scale-down, rollout or eviction cuts off a job within that timeout. Its message
	// says if a job that extends its timeout can be cut off.
	ConditionDrainCoversJobs = "DrainCoversJobs"
	// ConditionServiceAccountDedicated is False while pods other than workers run as the
	// pool's ServiceAccount. This does not affect Ready.
	ConditionServiceAccountDedicated = "ServiceAccountDedicated"
	// ConditionWorkersReachable is False when the operator cannot reach the control port
	// of ready workers, and absent until that first happens. This does not affect Ready.
	ConditionWorkersReachable = "WorkersReachable"
	// ConditionWorkersDisrupted is True if a worker has crashed, run out of memory, been
	// evicted or rejected, or is broken. It is removed about ten minutes after the pod
	// has recovered or gone.
	ConditionWorkersDisrupted = "WorkersDisrupted"
)

// Condition types of a source (besides Ready and FlowAccepted)
const (
	// ConditionSourceAvailable is True when a pod of the source is ready. Otherwise
	// its reason is one of the problems with pods.
	ConditionSourceAvailable = "SourceAvailable"
	// ConditionBrokerConnected is True when the source reads from its broker, False
	// when it cannot, and Unknown while it is paused or not reporting.
	ConditionBrokerConnected = "BrokerConnected"
	// ConditionHasSetAsideMessages is True when the broker holds messages that cannot
	// become jobs. This does not affect Ready.
	ConditionHasSetAsideMessages = "HasSetAsideMessages"
	// ConditionReadAheadBlocked is True when dead letters or jobs that cannot start keep
	// the source from reading. This does not affect Ready.
	ConditionReadAheadBlocked = "ReadAheadBlocked"
	// ConditionSettingsApplied is False when the source reads, but a field of its spec is
	// not in effect. This does not affect Ready.
	ConditionSettingsApplied = "SettingsApplied"
)

// Reasons of Ready
const (
	// ReasonServing: the flow stores and delivers jobs.
	ReasonServing = "Serving"
	// ReasonWorkersReady: all desired workers are ready, or an autoscaled pool has its
	// minimum while the others start.
	ReasonWorkersReady = "WorkersReady"
	// ReasonWorkersFlapping: workers crash repeatedly, so they get no jobs for up to five
	// minutes at a time. Read the logs of the named pods.
	ReasonWorkersFlapping = "WorkersFlapping"
	// ReasonScaledToZero: the pool has no workers because replicas is 0.
	ReasonScaledToZero = "ScaledToZero"
	// ReasonWorkersUnready: fewer workers are ready than asked for, and no pod
	// shows a problem yet. Also the reason of RolledOut for an autoscaled pool that
	// lacks workers after its rollout.
	ReasonWorkersUnready = "WorkersUnready"
	// ReasonSuspended: the flow is suspended, and stored jobs are kept. Ready is True
	// while spec.suspend or spec.suspendDispatch is Enabled, and False
	// while the flow resumes.
	ReasonSuspended = "Suspended"
	// ReasonTaskSuspended: the flow serves, but starts no job of spec.suspendTasks.
	ReasonTaskSuspended = "TaskSuspended"
	// ReasonDeleting: the object is being deleted; the message says what it waits
	// for.
	ReasonDeleting = "Deleting"
	// ReasonDeletionRefused: the flow is being deleted with deletionPolicy Refuse and its
	// queue still holds jobs. It keeps working until they are settled.
	ReasonDeletionRefused = "DeletionRefused"
	// ReasonNetworkPolicyRefused: the operator runs with --network-policies, and the API
	// server refuses the NetworkPolicy. No pod is created without it; running pods
	// continue. The message is the API server's.
	ReasonNetworkPolicyRefused = "NetworkPolicyRefused"
	// ReasonReconcileFailed: the operator could not read or write an object it
	// needs. The message holds the error; the operator tries again.
	ReasonReconcileFailed = "ReconcileFailed"
	// ReasonSpecUnreadable: the spec holds a value that the schema accepts and its
	// type does not, such as a port of 80808080808. Running pods stay as they are.
	// Correct the field that the message names, or delete the object.
	ReasonSpecUnreadable = "SpecUnreadable"
)

// Reasons of problems with pods (ProducerAvailable of a flow, Ready and Progressing of a pool)
const (
	// ReasonImagePullFailed: an image of the pod cannot be pulled. Check its name,
	// its tag and the pull secret.
	ReasonImagePullFailed = "ImagePullFailed"
	// ReasonQuotaExceeded: a ResourceQuota refused the pod or another object. The
	// message names the field to change; the operator tries again.
	ReasonQuotaExceeded = "QuotaExceeded"
	// ReasonUnschedulable: no node has room for the pod or satisfies its
	// constraints, or a scheduling gate holds it. The message is the scheduler's, or
	// names the gate.
	ReasonUnschedulable = "Unschedulable"
	// ReasonTemplateInvalid: the API server refused a pod made from the template,
	// by validation, Pod Security, a LimitRange or a policy, or a preStop hook names
	// a port that its container does not have. The message says what to change.
	ReasonTemplateInvalid = "TemplateInvalid"
	// ReasonServiceAccountNotFound: the ServiceAccount the template names does not
	// exist in the namespace. Create it or correct the name.
	ReasonServiceAccountNotFound = "ServiceAccountNotFound"
	// ReasonServiceAccountRecreated: the pod's ServiceAccount was recreated, which
	// revoked its tokens. The operator replaces the pod, but that of a Memory queue
	// only once the queue is empty.
	ReasonServiceAccountRecreated = "ServiceAccountRecreated"
	// ReasonPodConfigInvalid: a container cannot be started, for example because a
	// Secret, ConfigMap or ResourceClaimTemplate that the pod names does not exist.
	ReasonPodConfigInvalid = "PodConfigInvalid"
	// ReasonPodsFailing: a container has crashed or run out of memory. The
	// message names pod, container and exit code.
	ReasonPodsFailing = "PodsFailing"
	// ReasonPodEvicted: a worker was evicted or preempted, and is replaced. The
	// message says by whom.
	ReasonPodEvicted = "PodEvicted"
	// ReasonTerminationIgnored: an evicted worker still runs 30 s after its last job, and
	// holds up its node's drain. Make the app exit on SIGTERM.
	ReasonTerminationIgnored = "TerminationIgnored"
	// ReasonWorkerNodeLost: the node of a worker is gone or not ready. The worker is
	// replaced once its producers have lost it too.
	ReasonWorkerNodeLost = "WorkerNodeLost"
	// ReasonProducerNeedsRoom: a flow's producer fits on no node or exceeds a ResourceQuota,
	// so the pool starts no worker and releases idle ones.
	ReasonProducerNeedsRoom = "ProducerNeedsRoom"
	// ReasonProducerPreempted: a worker has preempted its producer, so the pool does not
	// grow. Give the producer the workers' PriorityClass.
	ReasonProducerPreempted = "ProducerPreempted"
	// ReasonPodRejected: a kubelet refused to run a worker, which is replaced with a
	// back-off. Check the node that the message names.
	ReasonPodRejected = "PodRejected"
	// ReasonJobOutOfMemory: a job ran out of memory, and its container survived.
	// Raise the container's memory limit.
	ReasonJobOutOfMemory = "JobOutOfMemory"
	// ReasonBrokenWorkerReplaced: a worker failed jobs that its peers finished, and was
	// replaced. If this repeats on one node, repair or cordon the node.
	ReasonBrokenWorkerReplaced = "BrokenWorkerReplaced"
	// ReasonHandlerNotListening: the app does not answer on handler.http.port, or
	// has opened no stream where handler.stream is set, or fails its startup or
	// readiness probe. No job is handed to it meanwhile.
	ReasonHandlerNotListening = "HandlerNotListening"
	// ReasonPodStarting: the pod is being created or is not ready yet, without a
	// sign of a problem.
	ReasonPodStarting = "PodStarting"
	// ReasonCertificatePending: the certificate of the flow or pool is missing or no
	// longer valid, so no pod is created. The message says what the operator waits for.
	ReasonCertificatePending = "CertificatePending"
)

// Reasons of ProducerAvailable
const (
	// ReasonProducerReady: the producer pod is ready and reports. The message says if its
	// runtime is outdated.
	ReasonProducerReady = "ProducerReady"
	// ReasonRestartPending: an edit of the runtime's resources or env has not reached the
	// running pods. It appears in status.problems of the flow or pool, as a warning with
	// the command that applies the edit.
	ReasonRestartPending = "RestartPending"
	// ReasonProducerSilent: the producer does not report to the operator. Delivery
	// may go on; counts in the status are unknown.
	ReasonProducerSilent = "ProducerSilent"
	// ReasonOperatorUnreachable: the producer has had no connection to the operator for
	// 30 seconds. Only `workpulling status` shows it, because the operator writes the conditions.
	ReasonOperatorUnreachable = "OperatorUnreachable"
	// ReasonNoActiveProducer: producers stand by and none of them owns the shared
	// queue. QueueAvailable says whether they can reach it.
	ReasonNoActiveProducer = "NoActiveProducer"
	// ReasonNameConflict: an unrelated object has a name that the operator needs. Rename
	// it, or give the flow another name.
	ReasonNameConflict = "NameConflict"
)

// Reasons of QueueAvailable
const (
	// ReasonQueueReady: the queue is loaded and takes jobs.
	ReasonQueueReady = "QueueReady"
	// ReasonBacklogFull: the queue works, but the backlog is full, so submitters must
	// retry later. Add workers or raise spec.backlog.
	ReasonBacklogFull = "BacklogFull"
	// ReasonQueueLoading: the producer is loading the queue.
	ReasonQueueLoading = "QueueLoading"
	// ReasonConnectionSecretMissing: the Secret that queue.postgreSQL names does not
	// exist or lacks the key. Create it; the producer notices within a minute or
	// two.
	ReasonConnectionSecretMissing = "ConnectionSecretMissing"
	// ReasonVolumePending: the volume of the queue is not bound. Check the
	// StorageClass and its provisioner; the message holds the cause.
	ReasonVolumePending = "VolumePending"
	// ReasonVolumeRefused: a ResourceQuota, a LimitRange or a policy refused the volume
	// claim of the queue. Change queue.local.size or the limit.
	ReasonVolumeRefused = "VolumeRefused"
	// ReasonVolumeMissing: the volume claim of the queue was deleted or is being
	// deleted. The operator does not replace it on its own, because an empty queue
	// would hide the loss: restore the claim, or delete the flow.
	ReasonVolumeMissing = "VolumeMissing"
	// ReasonVolumeNodeLost: the node that holds the volume of the queue is gone or
	// unreachable. Bring the node back, or make sure that it is off and taint it as out
	// of service.
	ReasonVolumeNodeLost = "VolumeNodeLost"
	// ReasonVolumeResizing: the volume is growing to the size asked for.
	ReasonVolumeResizing = "VolumeResizing"
	// ReasonVolumeResizeRefused: the StorageClass does not allow the volume to
	// grow. Set queue.local.size back or use a class that allows expansion in a
	// new flow.
	ReasonVolumeResizeRefused = "VolumeResizeRefused"
	// ReasonVolumeLargerThanSpec: queue.local.size is below the size of the volume,
	// which cannot shrink. The queue works. Set the size that the message names.
	ReasonVolumeLargerThanSpec = "VolumeLargerThanSpec"
	// ReasonVolumeNearlyFull: the volume has less free space than the largest job
	// and its result need. The message says what fills it.
	ReasonVolumeNearlyFull = "VolumeNearlyFull"
	// ReasonMetadataDamaged: records of batches, schedules or tasks have failed their
	// checksums within the last day. The producer rebuilds what it can. Check the storage.
	ReasonMetadataDamaged = "MetadataDamaged"
	// ReasonResultsEvicted: spec.results.maxBytes has removed results or ids within their
	// retention, or may soon remove results that a final step needs. Raise it.
	ReasonResultsEvicted = "ResultsEvicted"
	// ReasonLogsDropped: within the last minute, a log or input exceeded the flow's
	// allowance or the producer's memory. Jobs are not affected. Log less.
	ReasonLogsDropped = "LogsDropped"
	// ReasonConnectionChangeFailed: the changed connection string does not work. The
	// producer keeps its earlier connection until it restarts. Correct the Secret.
	ReasonConnectionChangeFailed = "ConnectionChangeFailed"
	// ReasonOldSnapshot: a transaction or replication slot keeps the database from
	// removing dead rows, which slows the queue. The message names it and its age.
	ReasonOldSnapshot = "OldSnapshot"
	// ReasonQueueFull: the queue's volume or database is full or read-only. New jobs get
	// 503 with Retry-After. Stored jobs still run, which frees space. Raise
	// queue.local.size if the class allows expansion, add workers, or fix the database;
	// the flow recovers automatically.
	ReasonQueueFull = "QueueFull"
	// ReasonInsufficientMemory: the queue needs more memory than the producer's limit
	// allows. Either new jobs are refused with 503 while stored ones go on, or the
	// queue cannot be loaded and no job runs. No job is lost. Raise
	// runtime.resources.limits.memory.
	ReasonInsufficientMemory = "InsufficientMemory"
	// ReasonQueueLocked: another process holds the volume's lock. The producer continues
	// once that process ends. The message names it, if known: usually it is the previous
	// producer, on an unreachable node. Bring that node back or shut it down. Never remove
	// the lock file, which would allow two writers.
	ReasonQueueLocked = "QueueLocked"
	// ReasonQueueForeign: the queue belongs to another flow or has another id, and
	// is left untouched. The message gives the remedy.
	ReasonQueueForeign = "QueueForeign"
	// ReasonQueueStartedEmpty: the flow names an earlier queue that the store did
	// not hold, so an empty one was created. Check that the data was restored. Also
	// a reason of Ready, until the queue is next loaded.
	ReasonQueueStartedEmpty = "QueueStartedEmpty"
	// ReasonStoreUnavailable: operations of the queue fail or time out. Nothing is
	// accepted until they work again.
	ReasonStoreUnavailable = "StoreUnavailable"
)

// Reasons of TokensVerified
const (
	// ReasonVerifiedOffline: tokens are verified with the cluster's public keys, even
	// while the API server is down. The message says if the keys could not be refreshed,
	// and when they expire, or if the API server did not answer about a submitter.
	ReasonVerifiedOffline = "VerifiedOffline"
	// ReasonVerifiedByTokenReview: the API server withholds its public keys, so it reviews
	// each token. New callers are refused while it is down. Bind the ClusterRole
	// system:service-account-issuer-discovery to the group system:serviceaccounts to
	// change that. It is also the reason if the cluster signs with a key that it does not
	// publish.
	ReasonVerifiedByTokenReview = "VerifiedByTokenReview"
	// ReasonTokensUnverifiable: the API server neither serves its public keys nor reviews
	// tokens for the producer. Grant one of the two.
	ReasonTokensUnverifiable = "TokensUnverifiable"
	// ReasonVerificationUnknown: the producer has not reported how it verifies tokens.
	ReasonVerificationUnknown = "VerificationUnknown"
)

// Reasons of IntakeAuthenticated
const (
	// ReasonTokens: every caller of the intake presents a ServiceAccount token.
	ReasonTokens = "Tokens"
	// ReasonTrustedNamespace: live pods of the namespace submit jobs and look them up
	// without a token, identified by their address. The message says if a producer has not
	// applied a change of spec.intake.authentication yet.
	ReasonTrustedNamespace = "TrustedNamespace"
	// ReasonAuthenticationUnknown: no producer has reported yet how it identifies callers.
	ReasonAuthenticationUnknown = "AuthenticationUnknown"
)

// Reasons of WorkersBound
const (
	// ReasonWorkersBound: at least one worker is bound.
	ReasonWorkersBound = "WorkersBound"
	// ReasonNoPool: no WorkerPool in the namespace names this flow.
	ReasonNoPool = "NoPool"
	// ReasonPoolsAtZero: every pool of this flow has replicas 0.
	ReasonPoolsAtZero = "PoolsAtZero"
	// ReasonWorkersStarting: workers exist and none is bound yet.
	ReasonWorkersStarting = "WorkersStarting"
	// ReasonRevisionPaused: the latest jobs of a pool's revision have all failed, so its
	// workers get only trial jobs until one succeeds. Repair the handler, or roll back the
	// template. Also a reason of Ready and Progressing of the pool, and of RolledOut while
	// a new revision has failed a job and finished none.
	ReasonRevisionPaused = "RevisionPaused"
)

// Reasons of WorkersBound and of FlowAccepted
const (
	// ReasonServiceAccountNotAllowed: workers run as a ServiceAccount that
	// spec.allowedServiceAccounts of a flow does not name, so they cannot bind to
	// it. A pool makes no workers where none of its flows allows them. Add the
	// account there or change the template of the pool.
	ReasonServiceAccountNotAllowed = "ServiceAccountNotAllowed"
)

// Reasons of DeliveryFailed
const (
	// ReasonDelivering: nothing has failed.
	ReasonDelivering = "Delivering"
	// ReasonLoadFailed: the queue could not be loaded for a minute. The producer keeps
	// trying, and the condition clears itself.
	ReasonLoadFailed = "LoadFailed"
	// ReasonStoreFenced: storing a job was refused because a newer writer owns the queue.
	ReasonStoreFenced = "StoreFenced"
	// ReasonStoreConflict: a job being stored contradicts what the queue holds.
	ReasonStoreConflict = "StoreConflict"
	// ReasonAcceptFenced: a submitter's acknowledgement was refused because a newer writer
	// owns the queue.
	ReasonAcceptFenced = "AcceptFenced"
	// ReasonAcceptConflict: a submitter's acknowledgement contradicts what the queue
	// holds.
	ReasonAcceptConflict = "AcceptConflict"
	// ReasonConfirmFailed: a confirmation could not be written for a minute. The job is
	// set apart, the others go on, and the producer keeps trying.
	ReasonConfirmFailed = "ConfirmFailed"
	// ReasonConfirmFenced: a confirmation was refused because a newer writer owns
	// the queue.
	ReasonConfirmFenced = "ConfirmFenced"
	// ReasonConfirmConflict: a confirmation contradicts what the queue holds.
	ReasonConfirmConflict = "ConfirmConflict"
	// ReasonProtocolViolation: a permanent error, such as a corrupt row or an exhausted
	// sequence.
	ReasonProtocolViolation = "ProtocolViolation"
	// ReasonQueueFormatUnsupported: the data of the queue was written in a format
	// this version cannot read. Go back to the version that wrote it.
	ReasonQueueFormatUnsupported = "QueueFormatUnsupported"
	// ReasonQueueRegressed: the store went back in time, as after a failover to a
	// lagging replica. The message names what is missing. Recover the newer data or
	// accept the loss, then change spec.recoverNonce.
	ReasonQueueRegressed = "QueueRegressed"
)

// Reasons of DeliveryStalled. The condition is True only with JobsStalled. With the
// other reasons it is False, because delivery continues.
const (
	// ReasonNotStalled: the producer reports no stall.
	ReasonNotStalled = "NotStalled"
	// ReasonJobsStalled: jobs wait although workers are bound. Also a reason of
	// Ready, which stays True because jobs are still stored.
	ReasonJobsStalled = "JobsStalled"
	// ReasonJobsDelayed: the handlers keep asking to run jobs later, and either no job
	// succeeds or one has been delayed for ten minutes.
	ReasonJobsDelayed = "JobsDelayed"
	// ReasonJobFailing: a job has failed three attempts or more, and is still retried.
	ReasonJobFailing = "JobFailing"
	// ReasonScheduleInvalid: one of spec.schedules has a wrong expression or time zone,
	// and stores no jobs. Or it names a task that the workers do not have.
	ReasonScheduleInvalid = "ScheduleInvalid"
	// ReasonSuspendedTaskUnknown: spec.suspendTasks names a task that the workers do not
	// have, so the task that was meant may still run.
	ReasonSuspendedTaskUnknown = "SuspendedTaskUnknown"
	// ReasonScheduleStepTooLarge: a step of a cron expression exceeds its field, as in
	// `*/120` minutes, which runs hourly. Only `workpulling status` shows it.
	ReasonScheduleStepTooLarge = "ScheduleStepTooLarge"
	// ReasonOutboxUnread: the flow had an outbox source within the last week and has none now, so
	// jobs that an app submits in transactions do not run. Only `workpulling status` shows it.
	ReasonOutboxUnread = "OutboxUnread"
	// ReasonScheduleHeldUp: a schedule is overdue, because its previous job is unfinished
	// or the next one cannot be stored.
	ReasonScheduleHeldUp = "ScheduleHeldUp"
	// ReasonJobHeldBack: a job may have crashed its worker, and waits until a worker can
	// be spared. Or a member that has not succeeded holds the final step of a batch, or the batch's
	// submitter has stopped before it stored that step.
	ReasonJobHeldBack = "JobHeldBack"
	// ReasonJobTimesOut: a job has passed its handler's timeout twice in a row.
	ReasonJobTimesOut = "JobTimesOut"
	// ReasonKeysFailing: the jobs of some keys keep failing, so those keys get only part of the slots.
	ReasonKeysFailing = "KeysFailing"
	// ReasonKeysFull: some keys have spec.keys.maxJobs unfinished jobs, so their new jobs
	// are refused.
	ReasonKeysFull = "KeysFull"
	// ReasonWorkerBroken: a worker fails jobs that its peers finish, so it gets only trial
	// jobs. Also a reason of its pool's WorkersDisrupted, which names the node.
	ReasonWorkerBroken = "WorkerBroken"
	// ReasonWorkerPaused: a worker keeps failing, so it gets only trial jobs. Its peers
	// have not shown yet whether it is broken.
	ReasonWorkerPaused = "WorkerPaused"
	// ReasonReplacementOverdue: a worker has asked to be replaced or has reached
	// spec.maxJobsPerWorker, and has been idle for 30 seconds without being drained. Check
	// the operator.
	ReasonReplacementOverdue = "ReplacementOverdue"
	// ReasonLastAttemptKept: a job has failed on a worker, and keeps its last attempt for
	// another.
	ReasonLastAttemptKept = "LastAttemptKept"
)

// Reasons of HasStrandedJobs
const (
	// ReasonNoStrandedJobs: the producer reports no other queue with jobs.
	ReasonNoStrandedJobs = "NoStrandedJobs"
	// ReasonJobsStranded: an earlier flow of this name left jobs. The message holds
	// the command that adopts them. Also a reason of Ready.
	ReasonJobsStranded = "JobsStranded"
)

// Reasons of HasDeadLetters
const (
	// ReasonNoDeadLetters: no job waits for a person.
	ReasonNoDeadLetters = "NoDeadLetters"
	// ReasonJobsDeadLettered: jobs exhausted their attempts or were rejected. List
	// them, then re-drive or drop each.
	ReasonJobsDeadLettered = "JobsDeadLettered"
)

// Reasons of FeaturesSupported
const (
	// ReasonFeaturesSupported: the producers and the bound workers support the spec.
	ReasonFeaturesSupported = "FeaturesSupported"
	// ReasonProducerOutdated: the producer is of a release before 0.8, or ignores
	// fields of the spec. Ready is False with this reason, although the producer keeps
	// running.
	ReasonProducerOutdated = "ProducerOutdated"
	// ReasonStandbyOutdated: a standby would ignore fields of the spec after a
	// takeover. Also a reason of Ready, which stays True.
	ReasonStandbyOutdated = "StandbyOutdated"
	// ReasonWorkersOutdated: some workers ignore fields of the spec. Also a
	// reason of Ready, which stays True.
	ReasonWorkersOutdated = "WorkersOutdated"
)

// Reasons of HasBlockedKeys
const (
	// ReasonNoBlockedKeys: no job waits behind a dead letter.
	ReasonNoBlockedKeys = "NoBlockedKeys"
	// ReasonKeysBlocked: re-drive or drop the dead letters of those keys, or set
	// spec.keys.deadLetterPolicy to Skip. Also a reason of Ready, which stays True.
	ReasonKeysBlocked = "KeysBlocked"
)

// Reasons of CallbackFailing
const (
	// ReasonNoCallbackFailure: the producer reports no failing callback.
	ReasonNoCallbackFailure = "NoCallbackFailure"
	// ReasonCallbackFailed: the message holds the error. The producer keeps trying.
	// Also a reason of Ready, which stays True.
	ReasonCallbackFailed = "CallbackFailed"
)

// Reasons of FlowAccepted
const (
	// ReasonFlowFound: every flow exists and takes the workers of the pool.
	ReasonFlowFound = "FlowFound"
	// ReasonWindowCapped: a flow takes the workers, with a flow control window
	// capped by its maxFlowControlWindow.
	ReasonWindowCapped = "WindowCapped"
	// ReasonFlowSuspended: a flow exists and is suspended; the workers get no jobs
	// of it.
	ReasonFlowSuspended = "FlowSuspended"
	// ReasonFlowNotFound: a flow that the pool names is not in the namespace. Until one of
	// its flows exists, the pool creates no workers and Progressing has this reason too.
	// Create the flow or correct spec.flows. A source runs no pod until its flow exists.
	ReasonFlowNotFound = "FlowNotFound"
	// ReasonFlowDeleting: a flow is being deleted; the workers finish its jobs.
	// A source stops reading.
	ReasonFlowDeleting = "FlowDeleting"
	// ReasonFlowNotDurable: the flow of a source has a Memory queue, so no pod runs.
	// Use a flow with a Local or PostgreSQL queue.
	ReasonFlowNotDurable = "FlowNotDurable"
)

// Reasons of Progressing
const (
	// ReasonStable: the pool has the workers asked for, of the newest revision. The
	// message says if some have an outdated runtime.
	ReasonStable = "Stable"
	// ReasonScalingUp: workers are being added.
	ReasonScalingUp = "ScalingUp"
	// ReasonScalingDown: workers are being drained and removed.
	ReasonScalingDown = "ScalingDown"
	// ReasonReplacingWorkers: failed, evicted, lost or used-up workers are being replaced.
	ReasonReplacingWorkers = "ReplacingWorkers"
	// ReasonRollingOut: workers are being replaced by ones of the newest revision.
	ReasonRollingOut = "RollingOut"
	// ReasonPaused: spec.paused is Enabled and a rollout is held.
	ReasonPaused = "Paused"
	// ReasonRolloutQueued: a rollout waits for those of other pools, because the
	// operator runs with --max-concurrent-rollouts. The message says how many go
	// before it. Scaling and the replacement of lost workers go on.
	ReasonRolloutQueued = "RolloutQueued"
	// ReasonRevisionCollision: the template and flows have the same hash as another
	// revision of the pool. No worker is created, because the revisions would be
	// indistinguishable; existing workers continue. Change anything in the template, for
	// example an annotation.
	ReasonRevisionCollision = "RevisionCollision"
)

// Reasons of ScalingActive
const (
	// ReasonNoAutoscaler: no HorizontalPodAutoscaler targets the pool, and
	// spec.autoscaling and spec.scaleToZero are absent.
	ReasonNoAutoscaler = "NoAutoscaler"
	// ReasonAutoscalerActive: an autoscaler targets the pool and can compute its
	// size, or the operator follows spec.autoscaling.
	ReasonAutoscalerActive = "AutoscalerActive"
	// ReasonAutoscalerFailing: an autoscaler targets the pool and cannot compute its
	// size. The message is the autoscaler's; the size stays.
	ReasonAutoscalerFailing = "AutoscalerFailing"
	// ReasonAutoscalerAmbiguous: more than one autoscaler targets the pool, or one
	// does and spec.autoscaling is set. Remove all but one.
	ReasonAutoscalerAmbiguous = "AutoscalerAmbiguous"
	// ReasonWaitTargetUnmet: the pool scales, but jobs cannot start within
	// spec.autoscaling.targetWaitSeconds. The message says why, and what to change.
	ReasonWaitTargetUnmet = "WaitTargetUnmet"
	// ReasonAsleep: the pool has no workers, and the first job that waits in one of its
	// flows wakes it. The message names suspended flows, which cannot wake it.
	ReasonAsleep = "Asleep"
	// ReasonSleepsWhenIdle: the pool has one worker, which is removed after being idle for
	// spec.scaleToZero.idleSeconds.
	ReasonSleepsWhenIdle = "SleepsWhenIdle"
	// ReasonMoreThanOneWorker: spec.scaleToZero is set, replicas is greater than 1, and no
	// autoscaler brings it down to 1. The operator only scales between 1 and 0. Scale the
	// pool to 1, or add an autoscaler.
	ReasonMoreThanOneWorker = "MoreThanOneWorker"
	// ReasonLeftToScaledObject: a ScaledObject of KEDA targets the pool, so KEDA scales it
	// from 1 to 0.
	ReasonLeftToScaledObject = "LeftToScaledObject"
	// ReasonScaledObjectPaused: jobs wait, but the pool is not woken, because its
	// ScaledObject is paused. Remove the annotation that the message names.
	ReasonScaledObjectPaused = "ScaledObjectPaused"
	// ReasonMetricsUnknown: the operator lacks data for scaling, so replicas is unchanged.
	// The message says whether a producer, a worker or the API server does not answer.
	ReasonMetricsUnknown = "MetricsUnknown"
	// ReasonScaleFailed: the API server did not let the operator set replicas. The
	// message says why; the operator tries again.
	ReasonScaleFailed = "ScaleFailed"
	// ReasonCannotWake: a pool at zero might never be woken, so it keeps its last worker,
	// if it has one. Either one of its flows takes no jobs without a worker, or the
	// submitting app may be in the pool: its workers may submit to its flows, and
	// spec.submitsOnlyFromJobs is not Enabled. The message says what to change.
	ReasonCannotWake = "CannotWake"
)

// Reasons of Drained
const (
	// ReasonNothingDraining: no worker is draining.
	ReasonNothingDraining = "NothingDraining"
	// ReasonWorkersDraining: workers finish the jobs they run, or their pods are terminating.
	// The message names a job that is awaited because it extends its timeout.
	ReasonWorkersDraining = "WorkersDraining"
	// ReasonDrainTimedOut: a worker did not finish within drain.timeoutSeconds; it
	// is deleted and its jobs run again elsewhere.
	ReasonDrainTimedOut = "DrainTimedOut"
)

// Reasons of DrainCoversJobs
const (
	// ReasonDrainTimeoutSufficient: a draining worker can finish a job within the
	// handler timeout.
	ReasonDrainTimeoutSufficient = "DrainTimeoutSufficient"
	// ReasonDrainTimeoutTooShort: drain.timeoutSeconds or the template's grace
	// period ends a drain before the handler timeout. The message says what to change.
	ReasonDrainTimeoutTooShort = "DrainTimeoutTooShort"
	// ReasonGracePeriodTooShort: an eviction would end a worker before the handler
	// timeout or drain.timeoutSeconds. Either its pod was created before that timeout
	// was raised, or the cluster cut its grace period. The message gives the remedy.
	// Scale-downs and rollouts still wait for the jobs.
	ReasonGracePeriodTooShort = "GracePeriodTooShort"
)

// Reasons of ServiceAccountDedicated
const (
	// ReasonOnlyWorkers: no other pod runs as the ServiceAccount of the pool.
	ReasonOnlyWorkers = "OnlyWorkers"
	// ReasonServiceAccountShared: other pods run as the ServiceAccount of the pool.
	// They can write a Lease only with the verb update. Give the pool its own account.
	ReasonServiceAccountShared = "ServiceAccountShared"
)

// Reasons of WorkersReachable
const (
	// ReasonWorkersAnswer: every ready worker answers the operator again.
	ReasonWorkersAnswer = "WorkersAnswer"
	// ReasonWorkersUnreachable: calls to port 9443 of workers fail, so they drain only
	// once their pods are deleted. Allow the port in NetworkPolicies and service meshes.
	ReasonWorkersUnreachable = "WorkersUnreachable"
)

// Reasons of RolledOut (besides those of Progressing and Reconciling)
const (
	// ReasonWorkersUpdated: no worker is left to replace or to reconfigure.
	ReasonWorkersUpdated = "WorkersUpdated"
	// ReasonRevisionUntried: the pool is at zero, and no worker of its newest revision
	// has ever been ready. RolledOut is True, although the revision may not start.
	ReasonRevisionUntried = "RevisionUntried"
)

// Reasons of Reconciling (besides those of Ready and Progressing)
const (
	// ReasonConfigurationPending: the producer, or a ready worker that the operator
	// can reach, has not taken its new configuration yet.
	ReasonConfigurationPending = "ConfigurationPending"
)

// Reasons of the conditions of a source
const (
	// ReasonSourceReady: a pod of the source is ready.
	ReasonSourceReady = "SourceReady"
	// ReasonReading: the source is connected, and reads as the flow has room.
	ReasonReading = "Reading"
	// ReasonConnecting: the source is connecting to its broker.
	ReasonConnecting = "Connecting"
	// ReasonReadingPaused: the source or its flow is suspended, or the flow takes no
	// jobs. Messages stay at the broker.
	ReasonReadingPaused = "ReadingPaused"
	// ReasonNotReporting: no pod of the source is connected to the flow's producer.
	// If this lasts, read the pod's log and check the NetworkPolicies.
	ReasonNotReporting = "NotReporting"
	// ReasonSecretMissing: a Secret that the source names, or a key of it, does not
	// exist. Create it; the pod needs no restart.
	ReasonSecretMissing = "SecretMissing"
	// ReasonCredentialsRefused: the broker refuses the credentials, or they lack a
	// permission. Correct the Secret or the broker's policy.
	ReasonCredentialsRefused = "CredentialsRefused"
	// ReasonQueueNotFound: the queue, stream or table does not exist. Create it or
	// correct the spec.
	ReasonQueueNotFound = "QueueNotFound"
	// ReasonBrokerUnreachable: the broker does not answer. The source keeps trying.
	ReasonBrokerUnreachable = "BrokerUnreachable"
	// ReasonTLSFailed: the TLS handshake with the broker failed. Check caSecretRef and
	// clientCertificateSecretRef.
	ReasonTLSFailed = "TLSFailed"
	// ReasonNeedsStrictOrdering: the broker orders its messages in groups. Set the
	// flow's keys.ordering to Strict.
	ReasonNeedsStrictOrdering = "NeedsStrictOrdering"
	// ReasonMisconfigured: the spec, a Secret or a setting at the broker cannot be
	// used. The message names it.
	ReasonMisconfigured = "Misconfigured"
	// ReasonConsumerLost: the JetStream consumer that the source has used is gone.
	// Create it again, or name another in jetStream.consumer.
	ReasonConsumerLost = "ConsumerLost"
	// ReasonConsumerCreated: the source has created a JetStream consumer. This Event
	// says how many messages of the stream it will deliver.
	ReasonConsumerCreated = "ConsumerCreated"
	// ReasonReadingBlocked: the broker has messages and does not deliver them. The
	// message says why.
	ReasonReadingBlocked = "ReadingBlocked"
	// ReasonReadAheadClear: only the workers' pace limits the source.
	ReasonReadAheadClear = "ReadAheadClear"
	// ReasonReadAheadBlocked: dead letters, or jobs that wait for their key or time,
	// fill readAhead.maxJobs or the flow's backlog. Resolve them or raise the limit.
	ReasonReadAheadBlocked = "ReadAheadBlocked"
	// ReasonSettingsApplied: the whole spec is in effect.
	ReasonSettingsApplied = "SettingsApplied"
	// ReasonSettingNotApplied: a field has no effect, such as jetStream.subjects for a
	// consumer that exists. The message names it.
	ReasonSettingNotApplied = "SettingNotApplied"
	// ReasonNothingSetAside: every message so far could become a job.
	ReasonNothingSetAside = "NothingSetAside"
	// ReasonMessagesSetAside: messages cannot become jobs, for example because they
	// exceed the flow's payload.maxBytes. The message names the latest.
	ReasonMessagesSetAside = "MessagesSetAside"
)
