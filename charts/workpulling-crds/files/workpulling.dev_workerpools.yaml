---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: workerpools.workpulling.dev
spec:
  group: workpulling.dev
  names:
    categories:
    - workpulling
    kind: WorkerPool
    listKind: WorkerPoolList
    plural: workerpools
    shortNames:
    - wpool
    singular: workerpool
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .spec.replicas
      name: Desired
      type: integer
    - jsonPath: .status.replicas
      name: Current
      type: integer
    - jsonPath: .status.busy
      name: Busy
      type: integer
    - jsonPath: .status.draining
      name: Draining
      type: integer
    - jsonPath: .spec.flows
      name: Flows
      priority: 1
      type: string
    - jsonPath: .status.updated
      name: Updated
      priority: 1
      type: integer
    - jsonPath: .status.updateRevision
      name: Revision
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: WorkerPool is an elastic set of uniform workers that pull jobs
          from flows. Scaling down picks the least busy workers and lets each finish
          what it runs.
        properties:
          apiVersion:
            description: 'APIVersion defines the versioned schema of this representation
              of an object. Servers should convert recognized schemas to the latest
              internal value, and may reject unrecognized values. More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources'
            type: string
          kind:
            description: 'Kind is a string value representing the REST resource this
              object represents. Servers may infer this from the endpoint the client
              submits requests to. Cannot be updated. In CamelCase. More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds'
            type: string
          metadata:
            type: object
          spec:
            description: spec is the desired behaviour of the pool.
            properties:
              autoscaling:
                description: autoscaling lets the operator set replicas to the number
                  of workers that the running and runnable jobs need. If a HorizontalPodAutoscaler
                  or a ScaledObject targets the pool too, the operator only wakes
                  it from 0. The condition ScalingActive reports the state.
                properties:
                  fallbackAfterSeconds:
                    description: fallbackAfterSeconds is how long workers may fail
                      to be scheduled or started before their demand passes to pools
                      of a lower preference. Absent means 120, so that a node can
                      start.
                    format: int32
                    maximum: 86400
                    minimum: 1
                    type: integer
                  maxReplicas:
                    description: maxReplicas is the upper limit of replicas.
                    format: int32
                    maximum: 10000
                    minimum: 1
                    type: integer
                  minReplicas:
                    default: 0
                    description: minReplicas is how many workers stay when there are
                      no jobs. Defaults to 0.
                    format: int32
                    maximum: 10000
                    minimum: 0
                    type: integer
                  preference:
                    description: preference ranks the pools of a flow. Demand goes
                      to the highest, and what exceeds its maxReplicas or cannot be
                      scheduled passes to the next. Absent means 0, which is also
                      the preference of pools without autoscaling.
                    format: int32
                    maximum: 1000
                    minimum: -1000
                    type: integer
                  scaleDownDelaySeconds:
                    description: scaleDownDelaySeconds is how long a worker is kept
                      once it is no longer needed. With targetWaitSeconds it is an
                      upper limit. A change of the operator's leader restarts the
                      delay. Absent means that idle workers leave as the load falls,
                      and within 300 seconds.
                    format: int32
                    maximum: 86400
                    minimum: 0
                    type: integer
                  spareSlots:
                    description: spareSlots is how many idle slots are kept until
                      the pool has had no job for scaleDownDelaySeconds, or else 300
                      seconds. Absent means 0.
                    format: int32
                    maximum: 10000
                    minimum: 0
                    type: integer
                  targetWaitSeconds:
                    description: targetWaitSeconds sizes the pool to the fewest workers
                      with which runnable jobs start within this time, from measured
                      arrivals, job lengths and worker start times. Absent means up
                      to one slot for each running or runnable job.
                    format: int32
                    maximum: 86400
                    minimum: 1
                    type: integer
                required:
                - maxReplicas
                type: object
                x-kubernetes-validations:
                - message: minReplicas must not be greater than maxReplicas
                  rule: '!has(self.minReplicas) || self.minReplicas <= self.maxReplicas'
              brokenWorkerPolicy:
                description: brokenWorkerPolicy is what happens to a worker that fails
                  jobs which its peers finish. Replace drains and replaces it. Keep
                  leaves the pod for debugging, where it gets only trial jobs. Absent
                  means Replace.
                enum:
                - Replace
                - Keep
                type: string
              concurrency:
                default: 1
                description: concurrency is how many jobs a worker runs at once, of
                  all flows together. To run jobs in order, set the flow's keys.ordering.
                  Defaults to 1.
                format: int32
                maximum: 1000
                minimum: 1
                type: integer
              dedup:
                default:
                  maxProducers: 1024
                  producerIdleSeconds: 300
                description: dedup limits a worker's record of finished jobs, which
                  it keeps for each producer. Forgetting one loses no job, but a finished
                  job may run again.
                properties:
                  maxProducers:
                    default: 1024
                    description: maxProducers is how many producers a worker remembers.
                      Above it, the least recently active one is forgotten. 0 means
                      no limit. Defaults to 1024.
                    format: int32
                    maximum: 1000000
                    minimum: 0
                    type: integer
                  producerIdleSeconds:
                    default: 300
                    description: producerIdleSeconds is how long a silent producer
                      is remembered; removal can take up to twice as long. A worker
                      with unstored outcomes waits at least an hour, and for as long
                      as it drains. 0 means no limit. Defaults to 300.
                    format: int32
                    maximum: 31536000
                    minimum: 0
                    type: integer
                type: object
              drain:
                default: {}
                description: drain governs how a worker stops.
                properties:
                  timeoutSeconds:
                    description: 'timeoutSeconds is how long a draining worker may
                      take to finish the jobs it runs. Jobs it has not started go
                      back at once. Absent means the handler''s timeout plus 10 s,
                      at least 120 s, and at most the template''s terminationGracePeriodSeconds
                      minus 30 s if that is set. If it is absent, scale-downs and
                      rollouts also wait for a job that extends its timeout: without
                      limit, or up to that grace period minus 30 s. Evictions and
                      the pool''s deletion do not.'
                    format: int32
                    maximum: 86400
                    minimum: 1
                    type: integer
                type: object
              flowControlWindow:
                default: 50
                description: flowControlWindow is how many jobs of each flow a worker
                  may hold, running or prefetched. A greater concurrency raises it,
                  and the flow's maxFlowControlWindow caps it. Defaults to 50.
                format: int32
                maximum: 10000
                minimum: 1
                type: integer
              flows:
                description: flows are the names of the flows, in the namespace of
                  the pool, that its workers pull from. Jobs of all flows share the
                  concurrency of a worker in turn. A flow that is missing or suspended
                  does not stop the others. Changing the set replaces the workers
                  by a rollout.
                items:
                  maxLength: 40
                  minLength: 1
                  pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                  type: string
                maxItems: 16
                minItems: 1
                type: array
                x-kubernetes-list-type: set
              handler:
                default:
                  http:
                    port: 8080
                description: 'handler is how the sidecar passes a job to the app:
                  exactly one of http, stream and command. Defaults to http on port
                  8080.'
                properties:
                  command:
                    description: command runs a program for each job, in the template's
                      only container or the one named app, instead of that container's
                      entrypoint. The payload is standard input and the result is
                      standard output. Exit code 0 confirms the job, 65 rejects it,
                      and any other fails the attempt.
                    properties:
                      argv:
                        description: 'argv is the program and its arguments. No shell
                          interprets them. As in a container''s command, $(NAME) is
                          replaced by the container''s variable NAME. A job''s attributes
                          are never substituted: they are in the program''s environment.'
                        items:
                          maxLength: 32768
                          type: string
                        maxItems: 256
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                        x-kubernetes-validations:
                        - message: the first item must name a program
                          rule: size(self) == 0 || size(self[0]) > 0
                      drainSignal:
                        description: drainSignal is sent once to each running program
                          when its worker begins to drain, so that it can save a checkpoint.
                          Absent means that none is sent.
                        enum:
                        - SIGTERM
                        - SIGINT
                        - SIGHUP
                        - SIGUSR1
                        - SIGUSR2
                        type: string
                      timeoutSeconds:
                        default: 60
                        description: timeoutSeconds is how long the program may run
                          for one job. Its process group is then ended, and the attempt
                          has failed. Defaults to 60.
                        format: int32
                        maximum: 86400
                        minimum: 1
                        type: integer
                    required:
                    - argv
                    type: object
                  forceCancelAfterSeconds:
                    description: 'forceCancelAfterSeconds forces every cancellation:
                      hangPolicy applies to a handler that has not answered this long
                      after it was told to stop. Under Restart, anybody who may cancel
                      a job can then replace a worker. Absent means that a cancelled
                      handler may run until its timeout.'
                    format: int32
                    maximum: 86400
                    minimum: 1
                    type: integer
                  hangPolicy:
                    description: hangPolicy is what happens when a handler has not
                      answered a grace period after its timeout (the timeout again,
                      at most 60 s). Restart finishes the worker's other jobs and
                      replaces its pod. Disconnect gives up the request and frees
                      the slot, although the app may still run the job. Wait keeps
                      the slot until the app answers. Absent means Restart.
                    enum:
                    - Restart
                    - Disconnect
                    - Wait
                    type: string
                  http:
                    description: http posts each job to the app as a CloudEvent in
                      binary mode. A 2xx answer confirms the job. If an edit adds
                      stream or command, the operator removes http.
                    properties:
                      delayStatuses:
                        description: delayStatuses are statuses that put a job off
                          without using an attempt, such as 429 and 503. Without Retry-After,
                          the wait grows from 1 to 30 seconds while the app gives
                          no other answer.
                        items:
                          format: int32
                          maximum: 599
                          minimum: 400
                          type: integer
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: set
                      path:
                        default: /
                        description: path is the path that jobs are posted to. Defaults
                          to /.
                        maxLength: 1024
                        minLength: 1
                        pattern: ^/[^\s#]*$
                        type: string
                      port:
                        default: 8080
                        description: port is the port of the app, on the loopback
                          address of the pod. Defaults to 8080.
                        format: int32
                        maximum: 65535
                        minimum: 1
                        type: integer
                      rejectStatuses:
                        description: rejectStatuses are statuses that make a job a
                          dead letter at once, as 422 does. List only those that the
                          job itself causes, such as 400 and 413.
                        items:
                          format: int32
                          maximum: 599
                          minimum: 400
                          type: integer
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: set
                      timeoutSeconds:
                        default: 60
                        description: timeoutSeconds is how long the app may take for
                          one job. A job that takes longer has failed and is tried
                          again elsewhere. Defaults to 60.
                        format: int32
                        maximum: 86400
                        minimum: 1
                        type: integer
                    type: object
                    x-kubernetes-validations:
                    - message: ports 9440, 9441, 9443 and 9444 belong to the sidecar
                      rule: '!(self.port in [9440, 9441, 9443, 9444])'
                    - message: a status cannot be in both rejectStatuses and delayStatuses
                      rule: '!has(self.rejectStatuses) || !has(self.delayStatuses)
                        || !self.rejectStatuses.exists(s, s in self.delayStatuses)'
                  stream:
                    description: stream delivers jobs in batches over gRPC streams.
                      The app opens them on the Unix socket named by the environment
                      variable WORKPULLING_SOCKET.
                    properties:
                      timeoutSeconds:
                        default: 60
                        description: timeoutSeconds is how long the app may take for
                          one job. A job that takes longer has failed and is tried
                          again elsewhere. Defaults to 60.
                        format: int32
                        maximum: 86400
                        minimum: 1
                        type: integer
                    type: object
                type: object
                x-kubernetes-validations:
                - message: 'exactly one handler must be set: http or stream or command;
                    if your file has only one, the pool keeps another that a different
                    tool has set: apply the pool''s previous file with this tool first,
                    or set the other handler to null with kubectl patch'
                  optionalOldSelf: true
                  rule: '[has(self.http), has(self.stream), has(self.command)].exists_one(set,
                    set) || has(self.http) && has(self.stream) != has(self.command)
                    && oldSelf.hasValue() && has(oldSelf.value().http) && oldSelf.value().http
                    == self.http'
                - message: forceCancelAfterSeconds needs the hangPolicy Restart or
                    Disconnect
                  rule: '!has(self.forceCancelAfterSeconds) || !has(self.hangPolicy)
                    || self.hangPolicy != ''Wait'''
              inheritedMetadata:
                description: inheritedMetadata is added to every object that the operator
                  makes for this pool, pods included. More specific metadata, such
                  as a template's, wins. A change replaces no worker.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: annotations are added to the object's annotations.
                    maxProperties: 64
                    nullable: true
                    type: object
                    x-kubernetes-validations:
                    - message: keys must be qualified names, such as team or example.com/team
                      rule: self.all(k, !format.qualifiedName().validate(k).hasValue())
                    - message: annotations that start with workpulling.dev/ are reserved
                      rule: self.all(k, !k.startsWith('workpulling.dev/'))
                  labels:
                    additionalProperties:
                      description: LabelValue is the value of a label.
                      maxLength: 63
                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                      type: string
                    description: labels are added to the object's labels.
                    maxProperties: 64
                    nullable: true
                    type: object
                    x-kubernetes-validations:
                    - message: keys must be qualified names, such as team or example.com/team
                      rule: self.all(k, !format.qualifiedName().validate(k).hasValue())
                    - message: app.kubernetes.io/managed-by and labels that start
                        with workpulling.dev/ are reserved
                      rule: self.all(k, !k.startsWith('workpulling.dev/') && k !=
                        'app.kubernetes.io/managed-by')
                type: object
                x-kubernetes-validations:
                - message: controller-revision-hash, pod-template-hash and labels
                    that start with statefulset.kubernetes.io/ or apps.kubernetes.io/
                    are reserved
                  rule: '!has(self.labels) || self.labels.all(k, !(k in [''controller-revision-hash'',
                    ''pod-template-hash'']) && !k.startsWith(''statefulset.kubernetes.io/'')
                    && !k.startsWith(''apps.kubernetes.io/''))'
                - message: kubectl.kubernetes.io/restartedAt, kubernetes.io/change-cause
                    and annotations that start with deployment.kubernetes.io/ are
                    reserved
                  rule: '!has(self.annotations) || self.annotations.all(k, k != ''kubectl.kubernetes.io/restartedAt''
                    && k != ''kubernetes.io/change-cause'' && !k.startsWith(''deployment.kubernetes.io/''))'
              jobsMaySubmit:
                description: 'jobsMaySubmit makes the pool''s pods part of the app
                  of each of its flows, without a Role: they may submit, look up and
                  list jobs there. Their containers get a token and the CA. The right
                  does not keep the pool from scaling to zero. Changing it replaces
                  the workers by a rollout, but disabling it ends the right at once.
                  Absent means Disabled.'
                enum:
                - Enabled
                - Disabled
                type: string
              maxJobsPerWorker:
                description: maxJobsPerWorker is the most jobs that one worker starts,
                  of all flows together. The worker is replaced when they have ended,
                  so with 1 each job gets a fresh pod. Such a pool stops while the
                  operator is down, and replaces workers whose runtime may ignore
                  the limit. Absent means no limit.
                format: int32
                maximum: 1000000000
                minimum: 1
                type: integer
              paused:
                default: Disabled
                description: paused holds every rollout of the pool while it is Enabled.
                  Scaling and the replacement of lost workers go on, with the template
                  of status.currentRevision unless flows has changed since, or handler.command
                  was added or removed. Defaults to Disabled.
                enum:
                - Enabled
                - Disabled
                type: string
              replicas:
                default: 1
                description: replicas is the desired number of workers. You, an HPA
                  or KEDA can set it through the scale subresource. With autoscaling
                  or scaleToZero, the operator sets it. Defaults to 1.
                format: int32
                maximum: 10000
                minimum: 0
                type: integer
              resendIntervalMilliseconds:
                default: 2000
                description: resendIntervalMilliseconds is how long a worker that
                  receives nothing waits before it asks again for jobs and lost messages.
                  Defaults to 2000.
                format: int32
                maximum: 60000
                minimum: 100
                type: integer
              revisionHistoryLimit:
                default: 10
                description: revisionHistoryLimit is how many earlier revisions of
                  template and flows are kept as ControllerRevisions for rollback.
                  Revisions that still have workers are kept in addition. Defaults
                  to 10.
                format: int32
                maximum: 1000
                minimum: 0
                type: integer
              runtime:
                default: {}
                description: runtime configures the sidecar of the workers.
                properties:
                  env:
                    description: env are environment variables of the runtime, such
                      as OTEL_*. They replace those of the same name in the chart's
                      runtime.env. A change reaches running pods as updatePolicy says.
                    items:
                      properties:
                        name:
                          type: string
                        value:
                          type: string
                        valueFrom:
                          nullable: true
                          properties:
                            configMapKeyRef:
                              properties:
                                key:
                                  type: string
                                name:
                                  default: ""
                                  type: string
                                optional:
                                  type: boolean
                              required:
                              - key
                              type: object
                              x-kubernetes-map-type: atomic
                            fieldRef:
                              properties:
                                apiVersion:
                                  type: string
                                fieldPath:
                                  type: string
                              required:
                              - fieldPath
                              type: object
                              x-kubernetes-map-type: atomic
                            fileKeyRef:
                              properties:
                                key:
                                  type: string
                                optional:
                                  default: false
                                  type: boolean
                                path:
                                  type: string
                                volumeName:
                                  type: string
                              required:
                              - key
                              - path
                              - volumeName
                              type: object
                              x-kubernetes-map-type: atomic
                            resourceFieldRef:
                              properties:
                                containerName:
                                  type: string
                                divisor:
                                  anyOf:
                                  - type: integer
                                  - type: string
                                  pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                  x-kubernetes-int-or-string: true
                                resource:
                                  type: string
                              required:
                              - resource
                              type: object
                              x-kubernetes-map-type: atomic
                            secretKeyRef:
                              properties:
                                key:
                                  type: string
                                name:
                                  default: ""
                                  type: string
                                optional:
                                  type: boolean
                              required:
                              - key
                              type: object
                              x-kubernetes-map-type: atomic
                          type: object
                      required:
                      - name
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                    x-kubernetes-validations:
                    - message: POD_NAME, POD_UID, POD_NAMESPACE, POD_IP, NODE_NAME
                        and names that start with WORKPULLING_ are set by the operator
                      rule: self.all(e, !e.name.startsWith('WORKPULLING_') && !(e.name
                        in ['POD_NAME', 'POD_UID', 'POD_NAMESPACE', 'POD_IP', 'NODE_NAME']))
                  resources:
                    description: 'resources are the compute resources of the sidecar.
                      New workers have them; running ones get them as updatePolicy
                      says. Absent means the operator''s default: requests of 50m
                      CPU and 64Mi memory and a memory limit of 512Mi, unless the
                      chart''s runtime.resources is set. An empty object means none.'
                    properties:
                      claims:
                        items:
                          properties:
                            name:
                              type: string
                            request:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                          x-kubernetes-int-or-string: true
                        nullable: true
                        type: object
                      requests:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                          x-kubernetes-int-or-string: true
                        default: {}
                        type: object
                    type: object
                  updatePolicy:
                    default: OnNextRollout
                    description: updatePolicy decides when running workers are replaced
                      to get new resources, or the new sidecar after an upgrade of
                      the operator. OnNextRollout waits until template or flows change.
                      Rolling starts a rollout at once. New workers, including replacements,
                      always get the latest settings. Defaults to OnNextRollout.
                    enum:
                    - OnNextRollout
                    - Rolling
                    type: string
                type: object
              scaleToZero:
                description: scaleToZero lets the operator switch replicas between
                  0 and 1. A pool at 0 is set to 1 when a job waits in one of its
                  flows, whoever set it to 0. An idle pool at 1 is set to 0, unless
                  a HorizontalPodAutoscaler or a ScaledObject targets it. Absent means
                  that only autoscaling or an outside autoscaler wakes the pool. The
                  condition ScalingActive reports the state.
                properties:
                  idleSeconds:
                    default: 300
                    description: idleSeconds is how long the worker must be idle,
                      with no job waiting or in flight in any of its flows, before
                      the pool is set to 0. A change of the operator's leader restarts
                      the timer. Defaults to 300.
                    format: int32
                    maximum: 86400
                    minimum: 1
                    type: integer
                type: object
              submitsOnlyFromJobs:
                description: submitsOnlyFromJobs declares that the workers submit
                  jobs only while they run one. The pool can then scale to zero although
                  its ServiceAccount may submit to its own flows. Leave it out if
                  the pods also submit from a server or a timer, which would stop
                  with the last worker. Changing it replaces no worker. Absent means
                  Disabled.
                enum:
                - Enabled
                - Disabled
                type: string
              template:
                description: 'template is the pod of a worker: the app that handles
                  jobs. The runtime is added as a sidecar. Changing it replaces the
                  workers by a rollout.'
                properties:
                  metadata:
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        maxProperties: 128
                        nullable: true
                        type: object
                      finalizers:
                        items:
                          type: string
                        type: array
                      labels:
                        additionalProperties:
                          type: string
                        maxProperties: 128
                        nullable: true
                        type: object
                      name:
                        type: string
                      namespace:
                        type: string
                    type: object
                  spec:
                    properties:
                      activeDeadlineSeconds:
                        format: int64
                        type: integer
                      affinity:
                        nullable: true
                        properties:
                          nodeAffinity:
                            nullable: true
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    preference:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchFields:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                      type: object
                                      x-kubernetes-map-type: atomic
                                    weight:
                                      format: int32
                                      type: integer
                                  required:
                                  - preference
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                properties:
                                  nodeSelectorTerms:
                                    items:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchFields:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                      type: object
                                      x-kubernetes-map-type: atomic
                                    type: array
                                required:
                                - nodeSelectorTerms
                                type: object
                                x-kubernetes-map-type: atomic
                            type: object
                          podAffinity:
                            nullable: true
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    podAffinityTerm:
                                      properties:
                                        labelSelector:
                                          nullable: true
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              nullable: true
                                              type: object
                                          type: object
                                          x-kubernetes-map-type: atomic
                                        matchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        mismatchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        namespaceSelector:
                                          nullable: true
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              nullable: true
                                              type: object
                                          type: object
                                          x-kubernetes-map-type: atomic
                                        namespaces:
                                          items:
                                            type: string
                                          type: array
                                        topologyKey:
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      format: int32
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    labelSelector:
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          nullable: true
                                          type: object
                                      type: object
                                      x-kubernetes-map-type: atomic
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          nullable: true
                                          type: object
                                      type: object
                                      x-kubernetes-map-type: atomic
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                type: array
                            type: object
                          podAntiAffinity:
                            nullable: true
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    podAffinityTerm:
                                      properties:
                                        labelSelector:
                                          nullable: true
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              nullable: true
                                              type: object
                                          type: object
                                          x-kubernetes-map-type: atomic
                                        matchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        mismatchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        namespaceSelector:
                                          nullable: true
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              nullable: true
                                              type: object
                                          type: object
                                          x-kubernetes-map-type: atomic
                                        namespaces:
                                          items:
                                            type: string
                                          type: array
                                        topologyKey:
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      format: int32
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    labelSelector:
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          nullable: true
                                          type: object
                                      type: object
                                      x-kubernetes-map-type: atomic
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          nullable: true
                                          type: object
                                      type: object
                                      x-kubernetes-map-type: atomic
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                type: array
                            type: object
                        type: object
                      automountServiceAccountToken:
                        type: boolean
                      containers:
                        items:
                          properties:
                            args:
                              items:
                                type: string
                              type: array
                            command:
                              items:
                                type: string
                              type: array
                            env:
                              items:
                                properties:
                                  name:
                                    type: string
                                  value:
                                    type: string
                                  valueFrom:
                                    nullable: true
                                    properties:
                                      configMapKeyRef:
                                        properties:
                                          key:
                                            type: string
                                          name:
                                            default: ""
                                            type: string
                                          optional:
                                            type: boolean
                                        required:
                                        - key
                                        type: object
                                        x-kubernetes-map-type: atomic
                                      fieldRef:
                                        properties:
                                          apiVersion:
                                            type: string
                                          fieldPath:
                                            type: string
                                        required:
                                        - fieldPath
                                        type: object
                                        x-kubernetes-map-type: atomic
                                      fileKeyRef:
                                        properties:
                                          key:
                                            type: string
                                          optional:
                                            default: false
                                            type: boolean
                                          path:
                                            type: string
                                          volumeName:
                                            type: string
                                        required:
                                        - key
                                        - path
                                        - volumeName
                                        type: object
                                        x-kubernetes-map-type: atomic
                                      resourceFieldRef:
                                        properties:
                                          containerName:
                                            type: string
                                          divisor:
                                            anyOf:
                                            - type: integer
                                            - type: string
                                            pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                            x-kubernetes-int-or-string: true
                                          resource:
                                            type: string
                                        required:
                                        - resource
                                        type: object
                                        x-kubernetes-map-type: atomic
                                      secretKeyRef:
                                        properties:
                                          key:
                                            type: string
                                          name:
                                            default: ""
                                            type: string
                                          optional:
                                            type: boolean
                                        required:
                                        - key
                                        type: object
                                        x-kubernetes-map-type: atomic
                                    type: object
                                required:
                                - name
                                type: object
                              type: array
                              x-kubernetes-list-map-keys:
                              - name
                              x-kubernetes-list-type: map
                            envFrom:
                              items:
                                properties:
                                  configMapRef:
                                    properties:
                                      name:
                                        default: ""
                                        type: string
                                      optional:
                                        type: boolean
                                    type: object
                                    x-kubernetes-map-type: atomic
                                  prefix:
                                    type: string
                                  secretRef:
                                    properties:
                                      name:
                                        default: ""
                                        type: string
                                      optional:
                                        type: boolean
                                    type: object
                                    x-kubernetes-map-type: atomic
                                type: object
                              type: array
                            image:
                              type: string
                            imagePullPolicy:
                              type: string
                            lifecycle:
                              nullable: true
                              properties:
                                postStart:
                                  nullable: true
                                  properties:
                                    exec:
                                      nullable: true
                                      properties:
                                        command:
                                          items:
                                            type: string
                                          type: array
                                      type: object
                                    httpGet:
                                      properties:
                                        host:
                                          type: string
                                        httpHeaders:
                                          items:
                                            properties:
                                              name:
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          type: array
                                        path:
                                          type: string
                                        port:
                                          anyOf:
                                          - type: integer
                                          - type: string
                                          x-kubernetes-int-or-string: true
                                        protocol:
                                          type: string
                                        scheme:
                                          type: string
                                      required:
                                      - port
                                      type: object
                                    sleep:
                                      properties:
                                        seconds:
                                          format: int64
                                          type: integer
                                      required:
                                      - seconds
                                      type: object
                                    tcpSocket:
                                      properties:
                                        host:
                                          type: string
                                        port:
                                          anyOf:
                                          - type: integer
                                          - type: string
                                          x-kubernetes-int-or-string: true
                                      required:
                                      - port
                                      type: object
                                  type: object
                                preStop:
                                  nullable: true
                                  properties:
                                    exec:
                                      nullable: true
                                      properties:
                                        command:
                                          items:
                                            type: string
                                          type: array
                                      type: object
                                    httpGet:
                                      properties:
                                        host:
                                          type: string
                                        httpHeaders:
                                          items:
                                            properties:
                                              name:
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          type: array
                                        path:
                                          type: string
                                        port:
                                          anyOf:
                                          - type: integer
                                          - type: string
                                          x-kubernetes-int-or-string: true
                                        protocol:
                                          type: string
                                        scheme:
                                          type: string
                                      required:
                                      - port
                                      type: object
                                    sleep:
                                      properties:
                                        seconds:
                                          format: int64
                                          type: integer
                                      required:
                                      - seconds
                                      type: object
                                    tcpSocket:
                                      properties:
                                        host:
                                          type: string
                                        port:
                                          anyOf:
                                          - type: integer
                                          - type: string
                                          x-kubernetes-int-or-string: true
                                      required:
                                      - port
                                      type: object
                                  type: object
                                stopSignal:
                                  type: string
                              type: object
                            livenessProbe:
                              nullable: true
                              properties:
                                exec:
                                  nullable: true
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                failureThreshold:
                                  format: int32
                                  type: integer
                                grpc:
                                  properties:
                                    mode:
                                      type: string
                                    port:
                                      format: int32
                                      type: integer
                                    service:
                                      default: ""
                                      type: string
                                  required:
                                  - port
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      x-kubernetes-int-or-string: true
                                    protocol:
                                      type: string
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                initialDelaySeconds:
                                  format: int32
                                  type: integer
                                periodSeconds:
                                  format: int32
                                  type: integer
                                successThreshold:
                                  format: int32
                                  type: integer
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                                terminationGracePeriodSeconds:
                                  format: int64
                                  type: integer
                                timeoutSeconds:
                                  format: int32
                                  type: integer
                              type: object
                            name:
                              maxLength: 63
                              type: string
                            ports:
                              items:
                                properties:
                                  containerPort:
                                    format: int32
                                    type: integer
                                  hostIP:
                                    type: string
                                  hostPort:
                                    format: int32
                                    type: integer
                                  name:
                                    type: string
                                  protocol:
                                    default: TCP
                                    type: string
                                required:
                                - containerPort
                                type: object
                              maxItems: 128
                              type: array
                              x-kubernetes-list-map-keys:
                              - containerPort
                              - protocol
                              x-kubernetes-list-type: map
                            readinessProbe:
                              nullable: true
                              properties:
                                exec:
                                  nullable: true
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                failureThreshold:
                                  format: int32
                                  type: integer
                                grpc:
                                  properties:
                                    mode:
                                      type: string
                                    port:
                                      format: int32
                                      type: integer
                                    service:
                                      default: ""
                                      type: string
                                  required:
                                  - port
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      x-kubernetes-int-or-string: true
                                    protocol:
                                      type: string
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                initialDelaySeconds:
                                  format: int32
                                  type: integer
                                periodSeconds:
                                  format: int32
                                  type: integer
                                successThreshold:
                                  format: int32
                                  type: integer
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                                terminationGracePeriodSeconds:
                                  format: int64
                                  type: integer
                                timeoutSeconds:
                                  format: int32
                                  type: integer
                              type: object
                            resizePolicy:
                              items:
                                properties:
                                  resourceName:
                                    type: string
                                  restartPolicy:
                                    type: string
                                required:
                                - resourceName
                                - restartPolicy
                                type: object
                              type: array
                            resources:
                              nullable: true
                              properties:
                                claims:
                                  items:
                                    properties:
                                      name:
                                        type: string
                                      request:
                                        type: string
                                    required:
                                    - name
                                    type: object
                                  type: array
                                  x-kubernetes-list-map-keys:
                                  - name
                                  x-kubernetes-list-type: map
                                limits:
                                  additionalProperties:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                    x-kubernetes-int-or-string: true
                                  nullable: true
                                  type: object
                                requests:
                                  additionalProperties:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                    x-kubernetes-int-or-string: true
                                  nullable: true
                                  type: object
                              type: object
                            restartPolicy:
                              type: string
                            restartPolicyRules:
                              items:
                                properties:
                                  action:
                                    type: string
                                  exitCodes:
                                    properties:
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          format: int32
                                          type: integer
                                        type: array
                                        x-kubernetes-list-type: set
                                    required:
                                    - operator
                                    type: object
                                required:
                                - action
                                type: object
                              type: array
                            securityContext:
                              nullable: true
                              properties:
                                allowPrivilegeEscalation:
                                  type: boolean
                                appArmorProfile:
                                  properties:
                                    localhostProfile:
                                      type: string
                                    type:
                                      type: string
                                  required:
                                  - type
                                  type: object
                                capabilities:
                                  nullable: true
                                  properties:
                                    add:
                                      items:
                                        type: string
                                      type: array
                                    drop:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                privileged:
                                  type: boolean
                                procMount:
                                  type: string
                                readOnlyRootFilesystem:
                                  type: boolean
                                runAsGroup:
                                  format: int64
                                  type: integer
                                runAsNonRoot:
                                  type: boolean
                                runAsUser:
                                  format: int64
                                  type: integer
                                seLinuxOptions:
                                  nullable: true
                                  properties:
                                    level:
                                      type: string
                                    role:
                                      type: string
                                    type:
                                      type: string
                                    user:
                                      type: string
                                  type: object
                                seccompProfile:
                                  properties:
                                    localhostProfile:
                                      type: string
                                    type:
                                      type: string
                                  required:
                                  - type
                                  type: object
                                windowsOptions:
                                  nullable: true
                                  properties:
                                    gmsaCredentialSpec:
                                      type: string
                                    gmsaCredentialSpecName:
                                      type: string
                                    hostProcess:
                                      type: boolean
                                    runAsUserName:
                                      type: string
                                  type: object
                              type: object
                            startupProbe:
                              nullable: true
                              properties:
                                exec:
                                  nullable: true
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                failureThreshold:
                                  format: int32
                                  type: integer
                                grpc:
                                  properties:
                                    mode:
                                      type: string
                                    port:
                                      format: int32
                                      type: integer
                                    service:
                                      default: ""
                                      type: string
                                  required:
                                  - port
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      x-kubernetes-int-or-string: true
                                    protocol:
                                      type: string
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                initialDelaySeconds:
                                  format: int32
                                  type: integer
                                periodSeconds:
                                  format: int32
                                  type: integer
                                successThreshold:
                                  format: int32
                                  type: integer
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                                terminationGracePeriodSeconds:
                                  format: int64
                                  type: integer
                                timeoutSeconds:
                                  format: int32
                                  type: integer
                              type: object
                            stdin:
                              type: boolean
                            stdinOnce:
                              type: boolean
                            terminationMessagePath:
                              type: string
                            terminationMessagePolicy:
                              type: string
                            tty:
                              type: boolean
                            volumeDevices:
                              items:
                                properties:
                                  devicePath:
                                    type: string
                                  name:
                                    type: string
                                required:
                                - devicePath
                                - name
                                type: object
                              type: array
                              x-kubernetes-list-map-keys:
                              - devicePath
                              x-kubernetes-list-type: map
                            volumeMounts:
                              items:
                                properties:
                                  bindMountOptions:
                                    items:
                                      type: string
                                    type: array
                                    x-kubernetes-list-type: set
                                  mountPath:
                                    type: string
                                  mountPropagation:
                                    type: string
                                  name:
                                    type: string
                                  readOnly:
                                    type: boolean
                                  recursiveReadOnly:
                                    type: string
                                  subPath:
                                    type: string
                                  subPathExpr:
                                    type: string
                                required:
                                - mountPath
                                - name
                                type: object
                              type: array
                              x-kubernetes-list-map-keys:
                              - mountPath
                              x-kubernetes-list-type: map
                            workingDir:
                              type: string
                          required:
                          - name
                          type: object
                        maxItems: 64
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      dnsConfig:
                        nullable: true
                        properties:
                          nameservers:
                            items:
                              type: string
                            type: array
                          options:
                            items:
                              properties:
                                name:
                                  type: string
                                value:
                                  type: string
                              type: object
                            type: array
                          searches:
                            items:
                              type: string
                            type: array
                        type: object
                      dnsPolicy:
                        type: string
                      enableServiceLinks:
                        type: boolean
                      ephemeralContainers:
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        maxItems: 0
                        type: array
                      evictionResponders:
                        items:
                          properties:
                            name:
                              minLength: 1
                              type: string
                            priority:
                              format: int32
                              maximum: 100000
                              minimum: 0
                              type: integer
                          required:
                          - name
                          - priority
                          type: object
                          x-kubernetes-map-type: atomic
                        maxItems: 10
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      hostAliases:
                        items:
                          properties:
                            hostnames:
                              items:
                                type: string
                              type: array
                            ip:
                              type: string
                          required:
                          - ip
                          type: object
                        type: array
                        x-kubernetes-list-map-keys:
                        - ip
                        x-kubernetes-list-type: map
                      hostIPC:
                        type: boolean
                      hostNetwork:
                        type: boolean
                      hostPID:
                        type: boolean
                      hostUsers:
                        type: boolean
                      hostname:
                        type: string
                      hostnameOverride:
                        type: string
                      imagePullSecrets:
                        items:
                          properties:
                            name:
                              default: ""
                              type: string
                          type: object
                          x-kubernetes-map-type: atomic
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      initContainers:
                        items:
                          properties:
                            args:
                              items:
                                type: string
                              type: array
                            command:
                              items:
                                type: string
                              type: array
                            env:
                              items:
                                properties:
                                  name:
                                    type: string
                                  value:
                                    type: string
                                  valueFrom:
                                    nullable: true
                                    properties:
                                      configMapKeyRef:
                                        properties:
                                          key:
                                            type: string
                                          name:
                                            default: ""
                                            type: string
                                          optional:
                                            type: boolean
                                        required:
                                        - key
                                        type: object
                                        x-kubernetes-map-type: atomic
                                      fieldRef:
                                        properties:
                                          apiVersion:
                                            type: string
                                          fieldPath:
                                            type: string
                                        required:
                                        - fieldPath
                                        type: object
                                        x-kubernetes-map-type: atomic
                                      fileKeyRef:
                                        properties:
                                          key:
                                            type: string
                                          optional:
                                            default: false
                                            type: boolean
                                          path:
                                            type: string
                                          volumeName:
                                            type: string
                                        required:
                                        - key
                                        - path
                                        - volumeName
                                        type: object
                                        x-kubernetes-map-type: atomic
                                      resourceFieldRef:
                                        properties:
                                          containerName:
                                            type: string
                                          divisor:
                                            anyOf:
                                            - type: integer
                                            - type: string
                                            pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                            x-kubernetes-int-or-string: true
                                          resource:
                                            type: string
                                        required:
                                        - resource
                                        type: object
                                        x-kubernetes-map-type: atomic
                                      secretKeyRef:
                                        properties:
                                          key:
                                            type: string
                                          name:
                                            default: ""
                                            type: string
                                          optional:
                                            type: boolean
                                        required:
                                        - key
                                        type: object
                                        x-kubernetes-map-type: atomic
                                    type: object
                                required:
                                - name
                                type: object
                              type: array
                              x-kubernetes-list-map-keys:
                              - name
                              x-kubernetes-list-type: map
                            envFrom:
                              items:
                                properties:
                                  configMapRef:
                                    properties:
                                      name:
                                        default: ""
                                        type: string
                                      optional:
                                        type: boolean
                                    type: object
                                    x-kubernetes-map-type: atomic
                                  prefix:
                                    type: string
                                  secretRef:
                                    properties:
                                      name:
                                        default: ""
                                        type: string
                                      optional:
                                        type: boolean
                                    type: object
                                    x-kubernetes-map-type: atomic
                                type: object
                              type: array
                            image:
                              type: string
                            imagePullPolicy:
                              type: string
                            lifecycle:
                              nullable: true
                              properties:
                                postStart:
                                  nullable: true
                                  properties:
                                    exec:
                                      nullable: true
                                      properties:
                                        command:
                                          items:
                                            type: string
                                          type: array
                                      type: object
                                    httpGet:
                                      properties:
                                        host:
                                          type: string
                                        httpHeaders:
                                          items:
                                            properties:
                                              name:
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          type: array
                                        path:
                                          type: string
                                        port:
                                          anyOf:
                                          - type: integer
                                          - type: string
                                          x-kubernetes-int-or-string: true
                                        protocol:
                                          type: string
                                        scheme:
                                          type: string
                                      required:
                                      - port
                                      type: object
                                    sleep:
                                      properties:
                                        seconds:
                                          format: int64
                                          type: integer
                                      required:
                                      - seconds
                                      type: object
                                    tcpSocket:
                                      properties:
                                        host:
                                          type: string
                                        port:
                                          anyOf:
                                          - type: integer
                                          - type: string
                                          x-kubernetes-int-or-string: true
                                      required:
                                      - port
                                      type: object
                                  type: object
                                preStop:
                                  nullable: true
                                  properties:
                                    exec:
                                      nullable: true
                                      properties:
                                        command:
                                          items:
                                            type: string
                                          type: array
                                      type: object
                                    httpGet:
                                      properties:
                                        host:
                                          type: string
                                        httpHeaders:
                                          items:
                                            properties:
                                              name:
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          type: array
                                        path:
                                          type: string
                                        port:
                                          anyOf:
                                          - type: integer
                                          - type: string
                                          x-kubernetes-int-or-string: true
                                        protocol:
                                          type: string
                                        scheme:
                                          type: string
                                      required:
                                      - port
                                      type: object
                                    sleep:
                                      properties:
                                        seconds:
                                          format: int64
                                          type: integer
                                      required:
                                      - seconds
                                      type: object
                                    tcpSocket:
                                      properties:
                                        host:
                                          type: string
                                        port:
                                          anyOf:
                                          - type: integer
                                          - type: string
                                          x-kubernetes-int-or-string: true
                                      required:
                                      - port
                                      type: object
                                  type: object
                                stopSignal:
                                  type: string
                              type: object
                            livenessProbe:
                              nullable: true
                              properties:
                                exec:
                                  nullable: true
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                failureThreshold:
                                  format: int32
                                  type: integer
                                grpc:
                                  properties:
                                    mode:
                                      type: string
                                    port:
                                      format: int32
                                      type: integer
                                    service:
                                      default: ""
                                      type: string
                                  required:
                                  - port
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      x-kubernetes-int-or-string: true
                                    protocol:
                                      type: string
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                initialDelaySeconds:
                                  format: int32
                                  type: integer
                                periodSeconds:
                                  format: int32
                                  type: integer
                                successThreshold:
                                  format: int32
                                  type: integer
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                                terminationGracePeriodSeconds:
                                  format: int64
                                  type: integer
                                timeoutSeconds:
                                  format: int32
                                  type: integer
                              type: object
                            name:
                              maxLength: 63
                              type: string
                            ports:
                              items:
                                properties:
                                  containerPort:
                                    format: int32
                                    type: integer
                                  hostIP:
                                    type: string
                                  hostPort:
                                    format: int32
                                    type: integer
                                  name:
                                    type: string
                                  protocol:
                                    default: TCP
                                    type: string
                                required:
                                - containerPort
                                type: object
                              maxItems: 128
                              type: array
                              x-kubernetes-list-map-keys:
                              - containerPort
                              - protocol
                              x-kubernetes-list-type: map
                            readinessProbe:
                              nullable: true
                              properties:
                                exec:
                                  nullable: true
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                failureThreshold:
                                  format: int32
                                  type: integer
                                grpc:
                                  properties:
                                    mode:
                                      type: string
                                    port:
                                      format: int32
                                      type: integer
                                    service:
                                      default: ""
                                      type: string
                                  required:
                                  - port
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      x-kubernetes-int-or-string: true
                                    protocol:
                                      type: string
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                initialDelaySeconds:
                                  format: int32
                                  type: integer
                                periodSeconds:
                                  format: int32
                                  type: integer
                                successThreshold:
                                  format: int32
                                  type: integer
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                                terminationGracePeriodSeconds:
                                  format: int64
                                  type: integer
                                timeoutSeconds:
                                  format: int32
                                  type: integer
                              type: object
                            resizePolicy:
                              items:
                                properties:
                                  resourceName:
                                    type: string
                                  restartPolicy:
                                    type: string
                                required:
                                - resourceName
                                - restartPolicy
                                type: object
                              type: array
                            resources:
                              nullable: true
                              properties:
                                claims:
                                  items:
                                    properties:
                                      name:
                                        type: string
                                      request:
                                        type: string
                                    required:
                                    - name
                                    type: object
                                  type: array
                                  x-kubernetes-list-map-keys:
                                  - name
                                  x-kubernetes-list-type: map
                                limits:
                                  additionalProperties:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                    x-kubernetes-int-or-string: true
                                  nullable: true
                                  type: object
                                requests:
                                  additionalProperties:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                    x-kubernetes-int-or-string: true
                                  nullable: true
                                  type: object
                              type: object
                            restartPolicy:
                              type: string
                            restartPolicyRules:
                              items:
                                properties:
                                  action:
                                    type: string
                                  exitCodes:
                                    properties:
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          format: int32
                                          type: integer
                                        type: array
                                        x-kubernetes-list-type: set
                                    required:
                                    - operator
                                    type: object
                                required:
                                - action
                                type: object
                              type: array
                            securityContext:
                              nullable: true
                              properties:
                                allowPrivilegeEscalation:
                                  type: boolean
                                appArmorProfile:
                                  properties:
                                    localhostProfile:
                                      type: string
                                    type:
                                      type: string
                                  required:
                                  - type
                                  type: object
                                capabilities:
                                  nullable: true
                                  properties:
                                    add:
                                      items:
                                        type: string
                                      type: array
                                    drop:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                privileged:
                                  type: boolean
                                procMount:
                                  type: string
                                readOnlyRootFilesystem:
                                  type: boolean
                                runAsGroup:
                                  format: int64
                                  type: integer
                                runAsNonRoot:
                                  type: boolean
                                runAsUser:
                                  format: int64
                                  type: integer
                                seLinuxOptions:
                                  nullable: true
                                  properties:
                                    level:
                                      type: string
                                    role:
                                      type: string
                                    type:
                                      type: string
                                    user:
                                      type: string
                                  type: object
                                seccompProfile:
                                  properties:
                                    localhostProfile:
                                      type: string
                                    type:
                                      type: string
                                  required:
                                  - type
                                  type: object
                                windowsOptions:
                                  nullable: true
                                  properties:
                                    gmsaCredentialSpec:
                                      type: string
                                    gmsaCredentialSpecName:
                                      type: string
                                    hostProcess:
                                      type: boolean
                                    runAsUserName:
                                      type: string
                                  type: object
                              type: object
                            startupProbe:
                              nullable: true
                              properties:
                                exec:
                                  nullable: true
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                failureThreshold:
                                  format: int32
                                  type: integer
                                grpc:
                                  properties:
                                    mode:
                                      type: string
                                    port:
                                      format: int32
                                      type: integer
                                    service:
                                      default: ""
                                      type: string
                                  required:
                                  - port
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      x-kubernetes-int-or-string: true
                                    protocol:
                                      type: string
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                initialDelaySeconds:
                                  format: int32
                                  type: integer
                                periodSeconds:
                                  format: int32
                                  type: integer
                                successThreshold:
                                  format: int32
                                  type: integer
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                                terminationGracePeriodSeconds:
                                  format: int64
                                  type: integer
                                timeoutSeconds:
                                  format: int32
                                  type: integer
                              type: object
                            stdin:
                              type: boolean
                            stdinOnce:
                              type: boolean
                            terminationMessagePath:
                              type: string
                            terminationMessagePolicy:
                              type: string
                            tty:
                              type: boolean
                            volumeDevices:
                              items:
                                properties:
                                  devicePath:
                                    type: string
                                  name:
                                    type: string
                                required:
                                - devicePath
                                - name
                                type: object
                              type: array
                              x-kubernetes-list-map-keys:
                              - devicePath
                              x-kubernetes-list-type: map
                            volumeMounts:
                              items:
                                properties:
                                  bindMountOptions:
                                    items:
                                      type: string
                                    type: array
                                    x-kubernetes-list-type: set
                                  mountPath:
                                    type: string
                                  mountPropagation:
                                    type: string
                                  name:
                                    type: string
                                  readOnly:
                                    type: boolean
                                  recursiveReadOnly:
                                    type: string
                                  subPath:
                                    type: string
                                  subPathExpr:
                                    type: string
                                required:
                                - mountPath
                                - name
                                type: object
                              type: array
                              x-kubernetes-list-map-keys:
                              - mountPath
                              x-kubernetes-list-type: map
                            workingDir:
                              type: string
                          required:
                          - name
                          type: object
                        maxItems: 64
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      nodeName:
                        type: string
                      nodeSelector:
                        additionalProperties:
                          type: string
                        nullable: true
                        type: object
                        x-kubernetes-map-type: atomic
                      os:
                        properties:
                          name:
                            type: string
                        required:
                        - name
                        type: object
                      overhead:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                          x-kubernetes-int-or-string: true
                        nullable: true
                        type: object
                      preemptionPolicy:
                        type: string
                      priority:
                        format: int32
                        type: integer
                      priorityClassName:
                        type: string
                      readinessGates:
                        items:
                          properties:
                            conditionType:
                              type: string
                          required:
                          - conditionType
                          type: object
                        type: array
                      resourceClaims:
                        items:
                          properties:
                            name:
                              type: string
                            resourceClaimName:
                              type: string
                            resourceClaimTemplateName:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      resources:
                        nullable: true
                        properties:
                          claims:
                            items:
                              properties:
                                name:
                                  type: string
                                request:
                                  type: string
                              required:
                              - name
                              type: object
                            type: array
                            x-kubernetes-list-map-keys:
                            - name
                            x-kubernetes-list-type: map
                          limits:
                            additionalProperties:
                              anyOf:
                              - type: integer
                              - type: string
                              pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                              x-kubernetes-int-or-string: true
                            nullable: true
                            type: object
                          requests:
                            additionalProperties:
                              anyOf:
                              - type: integer
                              - type: string
                              pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                              x-kubernetes-int-or-string: true
                            nullable: true
                            type: object
                        type: object
                      restartPolicy:
                        type: string
                      runtimeClassName:
                        type: string
                      schedulerName:
                        type: string
                      schedulingGates:
                        items:
                          properties:
                            name:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      schedulingGroup:
                        nullable: true
                        properties:
                          podGroupName:
                            type: string
                        type: object
                      securityContext:
                        nullable: true
                        properties:
                          appArmorProfile:
                            properties:
                              localhostProfile:
                                type: string
                              type:
                                type: string
                            required:
                            - type
                            type: object
                          fsGroup:
                            format: int64
                            type: integer
                          fsGroupChangePolicy:
                            type: string
                          runAsGroup:
                            format: int64
                            type: integer
                          runAsNonRoot:
                            type: boolean
                          runAsUser:
                            format: int64
                            type: integer
                          seLinuxChangePolicy:
                            type: string
                          seLinuxOptions:
                            nullable: true
                            properties:
                              level:
                                type: string
                              role:
                                type: string
                              type:
                                type: string
                              user:
                                type: string
                            type: object
                          seccompProfile:
                            properties:
                              localhostProfile:
                                type: string
                              type:
                                type: string
                            required:
                            - type
                            type: object
                          supplementalGroups:
                            items:
                              format: int64
                              type: integer
                            type: array
                          supplementalGroupsPolicy:
                            type: string
                          sysctls:
                            items:
                              properties:
                                name:
                                  type: string
                                value:
                                  type: string
                              required:
                              - name
                              - value
                              type: object
                            type: array
                          windowsOptions:
                            nullable: true
                            properties:
                              gmsaCredentialSpec:
                                type: string
                              gmsaCredentialSpecName:
                                type: string
                              hostProcess:
                                type: boolean
                              runAsUserName:
                                type: string
                            type: object
                        type: object
                      serviceAccount:
                        type: string
                      serviceAccountName:
                        type: string
                      setHostnameAsFQDN:
                        type: boolean
                      shareProcessNamespace:
                        type: boolean
                      subdomain:
                        type: string
                      terminationGracePeriodSeconds:
                        format: int64
                        type: integer
                      tolerations:
                        items:
                          properties:
                            effect:
                              type: string
                            key:
                              type: string
                            operator:
                              type: string
                            tolerationSeconds:
                              format: int64
                              type: integer
                            value:
                              type: string
                          type: object
                        type: array
                      topologySpreadConstraints:
                        items:
                          properties:
                            labelSelector:
                              nullable: true
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  nullable: true
                                  type: object
                              type: object
                              x-kubernetes-map-type: atomic
                            matchLabelKeys:
                              items:
                                type: string
                              type: array
                            maxSkew:
                              format: int32
                              type: integer
                            minDomains:
                              format: int32
                              type: integer
                            nodeAffinityPolicy:
                              type: string
                            nodeTaintsPolicy:
                              type: string
                            topologyKey:
                              type: string
                            whenUnsatisfiable:
                              type: string
                          required:
                          - maxSkew
                          - topologyKey
                          - whenUnsatisfiable
                          type: object
                        type: array
                        x-kubernetes-list-map-keys:
                        - topologyKey
                        - whenUnsatisfiable
                        x-kubernetes-list-type: map
                      volumes:
                        items:
                          properties:
                            awsElasticBlockStore:
                              properties:
                                fsType:
                                  type: string
                                partition:
                                  format: int32
                                  type: integer
                                readOnly:
                                  type: boolean
                                volumeID:
                                  type: string
                              required:
                              - volumeID
                              type: object
                            azureDisk:
                              properties:
                                cachingMode:
                                  type: string
                                diskName:
                                  type: string
                                diskURI:
                                  type: string
                                fsType:
                                  default: ext4
                                  type: string
                                kind:
                                  type: string
                                readOnly:
                                  default: false
                                  type: boolean
                              required:
                              - diskName
                              - diskURI
                              type: object
                            azureFile:
                              properties:
                                readOnly:
                                  type: boolean
                                secretName:
                                  type: string
                                shareName:
                                  type: string
                              required:
                              - secretName
                              - shareName
                              type: object
                            cephfs:
                              properties:
                                monitors:
                                  items:
                                    type: string
                                  type: array
                                path:
                                  type: string
                                readOnly:
                                  type: boolean
                                secretFile:
                                  type: string
                                secretRef:
                                  properties:
                                    name:
                                      default: ""
                                      type: string
                                  type: object
                                  x-kubernetes-map-type: atomic
                                user:
                                  type: string
                              required:
                              - monitors
                              type: object
                            cinder:
                              properties:
                                fsType:
                                  type: string
                                readOnly:
                                  type: boolean
                                secretRef:
                                  properties:
                                    name:
                                      default: ""
                                      type: string
                                  type: object
                                  x-kubernetes-map-type: atomic
                                volumeID:
                                  type: string
                              required:
                              - volumeID
                              type: object
                            configMap:
                              properties:
                                defaultMode:
                                  format: int32
                                  type: integer
                                defaultUser:
                                  format: int64
                                  type: integer
                                items:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      mode:
                                        format: int32
                                        type: integer
                                      path:
                                        type: string
                                      user:
                                        format: int64
                                        type: integer
                                    required:
                                    - key
                                    - path
                                    type: object
                                  type: array
                                name:
                                  default: ""
                                  type: string
                                optional:
                                  type: boolean
                              type: object
                              x-kubernetes-map-type: atomic
                            csi:
                              properties:
                                driver:
                                  type: string
                                fsType:
                                  type: string
                                nodePublishSecretRef:
                                  properties:
                                    name:
                                      default: ""
                                      type: string
                                  type: object
                                  x-kubernetes-map-type: atomic
                                readOnly:
                                  type: boolean
                                volumeAttributes:
                                  additionalProperties:
                                    type: string
                                  nullable: true
                                  type: object
                              required:
                              - driver
                              type: object
                            downwardAPI:
                              nullable: true
                              properties:
                                defaultMode:
                                  format: int32
                                  type: integer
                                defaultUser:
                                  format: int64
                                  type: integer
                                items:
                                  items:
                                    properties:
                                      fieldRef:
                                        properties:
                                          apiVersion:
                                            type: string
                                          fieldPath:
                                            type: string
                                        required:
                                        - fieldPath
                                        type: object
                                        x-kubernetes-map-type: atomic
                                      mode:
                                        format: int32
                                        type: integer
                                      path:
                                        type: string
                                      resourceFieldRef:
                                        properties:
                                          containerName:
                                            type: string
                                          divisor:
                                            anyOf:
                                            - type: integer
                                            - type: string
                                            pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                            x-kubernetes-int-or-string: true
                                          resource:
                                            type: string
                                        required:
                                        - resource
                                        type: object
                                        x-kubernetes-map-type: atomic
                                      user:
                                        format: int64
                                        type: integer
                                    required:
                                    - path
                                    type: object
                                  type: array
                              type: object
                            emptyDir:
                              nullable: true
                              properties:
                                medium:
                                  type: string
                                mode:
                                  format: int32
                                  type: integer
                                sizeLimit:
                                  anyOf:
                                  - type: integer
                                  - type: string
                                  pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                  x-kubernetes-int-or-string: true
                              type: object
                            ephemeral:
                              nullable: true
                              properties:
                                volumeClaimTemplate:
                                  properties:
                                    metadata:
                                      nullable: true
                                      properties:
                                        annotations:
                                          additionalProperties:
                                            type: string
                                          nullable: true
                                          type: object
                                        finalizers:
                                          items:
                                            type: string
                                          type: array
                                        labels:
                                          additionalProperties:
                                            type: string
                                          nullable: true
                                          type: object
                                        name:
                                          type: string
                                        namespace:
                                          type: string
                                      type: object
                                    spec:
                                      properties:
                                        accessModes:
                                          items:
                                            type: string
                                          type: array
                                        dataSource:
                                          properties:
                                            apiGroup:
                                              type: string
                                            kind:
                                              type: string
                                            name:
                                              type: string
                                          required:
                                          - kind
                                          - name
                                          type: object
                                          x-kubernetes-map-type: atomic
                                        dataSourceRef:
                                          properties:
                                            apiGroup:
                                              type: string
                                            kind:
                                              type: string
                                            name:
                                              type: string
                                            namespace:
                                              type: string
                                          required:
                                          - kind
                                          - name
                                          type: object
                                        resources:
                                          nullable: true
                                          properties:
                                            limits:
                                              additionalProperties:
                                                anyOf:
                                                - type: integer
                                                - type: string
                                                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                                x-kubernetes-int-or-string: true
                                              nullable: true
                                              type: object
                                            requests:
                                              additionalProperties:
                                                anyOf:
                                                - type: integer
                                                - type: string
                                                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                                x-kubernetes-int-or-string: true
                                              nullable: true
                                              type: object
                                          type: object
                                        selector:
                                          nullable: true
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              nullable: true
                                              type: object
                                          type: object
                                          x-kubernetes-map-type: atomic
                                        storageClassName:
                                          type: string
                                        volumeAttributesClassName:
                                          type: string
                                        volumeMode:
                                          type: string
                                        volumeName:
                                          type: string
                                      type: object
                                  required:
                                  - spec
                                  type: object
                              type: object
                            fc:
                              nullable: true
                              properties:
                                fsType:
                                  type: string
                                lun:
                                  format: int32
                                  type: integer
                                readOnly:
                                  type: boolean
                                targetWWNs:
                                  items:
                                    type: string
                                  type: array
                                wwids:
                                  items:
                                    type: string
                                  type: array
                              type: object
                            flexVolume:
                              properties:
                                driver:
                                  type: string
                                fsType:
                                  type: string
                                options:
                                  additionalProperties:
                                    type: string
                                  nullable: true
                                  type: object
                                readOnly:
                                  type: boolean
                                secretRef:
                                  properties:
                                    name:
                                      default: ""
                                      type: string
                                  type: object
                                  x-kubernetes-map-type: atomic
                              required:
                              - driver
                              type: object
                            flocker:
                              nullable: true
                              properties:
                                datasetName:
                                  type: string
                                datasetUUID:
                                  type: string
                              type: object
                            gcePersistentDisk:
                              properties:
                                fsType:
                                  type: string
                                partition:
                                  format: int32
                                  type: integer
                                pdName:
                                  type: string
                                readOnly:
                                  type: boolean
                              required:
                              - pdName
                              type: object
                            gitRepo:
                              properties:
                                directory:
                                  type: string
                                repository:
                                  type: string
                                revision:
                                  type: string
                              required:
                              - repository
                              type: object
                            glusterfs:
                              properties:
                                endpoints:
                                  type: string
                                path:
                                  type: string
                                readOnly:
                                  type: boolean
                              required:
                              - endpoints
                              - path
                              type: object
                            hostPath:
                              properties:
                                path:
                                  type: string
                                type:
                                  type: string
                              required:
                              - path
                              type: object
                            image:
                              nullable: true
                              properties:
                                pullPolicy:
                                  type: string
                                reference:
                                  type: string
                              type: object
                            iscsi:
                              properties:
                                chapAuthDiscovery:
                                  type: boolean
                                chapAuthSession:
                                  type: boolean
                                fsType:
                                  type: string
                                initiatorName:
                                  type: string
                                iqn:
                                  type: string
                                iscsiInterface:
                                  default: default
                                  type: string
                                lun:
                                  format: int32
                                  type: integer
                                portals:
                                  items:
                                    type: string
                                  type: array
                                readOnly:
                                  type: boolean
                                secretRef:
                                  properties:
                                    name:
                                      default: ""
                                      type: string
                                  type: object
                                  x-kubernetes-map-type: atomic
                                targetPortal:
                                  type: string
                              required:
                              - iqn
                              - lun
                              - targetPortal
                              type: object
                            name:
                              maxLength: 63
                              type: string
                            nfs:
                              properties:
                                path:
                                  type: string
                                readOnly:
                                  type: boolean
                                server:
                                  type: string
                              required:
                              - path
                              - server
                              type: object
                            persistentVolumeClaim:
                              properties:
                                claimName:
                                  type: string
                                readOnly:
                                  type: boolean
                              required:
                              - claimName
                              type: object
                            photonPersistentDisk:
                              properties:
                                fsType:
                                  type: string
                                pdID:
                                  type: string
                              required:
                              - pdID
                              type: object
                            portworxVolume:
                              properties:
                                fsType:
                                  type: string
                                readOnly:
                                  type: boolean
                                volumeID:
                                  type: string
                              required:
                              - volumeID
                              type: object
                            projected:
                              nullable: true
                              properties:
                                defaultMode:
                                  format: int32
                                  type: integer
                                defaultUser:
                                  format: int64
                                  type: integer
                                sources:
                                  items:
                                    properties:
                                      clusterTrustBundle:
                                        properties:
                                          labelSelector:
                                            nullable: true
                                            properties:
                                              matchExpressions:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                type: array
                                              matchLabels:
                                                additionalProperties:
                                                  type: string
                                                nullable: true
                                                type: object
                                            type: object
                                            x-kubernetes-map-type: atomic
                                          name:
                                            type: string
                                          optional:
                                            type: boolean
                                          path:
                                            type: string
                                          signerName:
                                            type: string
                                          user:
                                            format: int64
                                            type: integer
                                        required:
                                        - path
                                        type: object
                                      configMap:
                                        properties:
                                          items:
                                            items:
                                              properties:
                                                key:
                                                  type: string
                                                mode:
                                                  format: int32
                                                  type: integer
                                                path:
                                                  type: string
                                                user:
                                                  format: int64
                                                  type: integer
                                              required:
                                              - key
                                              - path
                                              type: object
                                            type: array
                                          name:
                                            default: ""
                                            type: string
                                          optional:
                                            type: boolean
                                        type: object
                                        x-kubernetes-map-type: atomic
                                      downwardAPI:
                                        nullable: true
                                        properties:
                                          items:
                                            items:
                                              properties:
                                                fieldRef:
                                                  properties:
                                                    apiVersion:
                                                      type: string
                                                    fieldPath:
                                                      type: string
                                                  required:
                                                  - fieldPath
                                                  type: object
                                                  x-kubernetes-map-type: atomic
                                                mode:
                                                  format: int32
                                                  type: integer
                                                path:
                                                  type: string
                                                resourceFieldRef:
                                                  properties:
                                                    containerName:
                                                      type: string
                                                    divisor:
                                                      anyOf:
                                                      - type: integer
                                                      - type: string
                                                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                                      x-kubernetes-int-or-string: true
                                                    resource:
                                                      type: string
                                                  required:
                                                  - resource
                                                  type: object
                                                  x-kubernetes-map-type: atomic
                                                user:
                                                  format: int64
                                                  type: integer
                                              required:
                                              - path
                                              type: object
                                            type: array
                                        type: object
                                      podCertificate:
                                        properties:
                                          certificateChainPath:
                                            type: string
                                          credentialBundlePath:
                                            type: string
                                          keyPath:
                                            type: string
                                          keyType:
                                            type: string
                                          maxExpirationSeconds:
                                            format: int32
                                            type: integer
                                          signerName:
                                            type: string
                                          user:
                                            format: int64
                                            type: integer
                                          userAnnotations:
                                            additionalProperties:
                                              type: string
                                            nullable: true
                                            type: object
                                        required:
                                        - keyType
                                        - signerName
                                        type: object
                                      secret:
                                        properties:
                                          items:
                                            items:
                                              properties:
                                                key:
                                                  type: string
                                                mode:
                                                  format: int32
                                                  type: integer
                                                path:
                                                  type: string
                                                user:
                                                  format: int64
                                                  type: integer
                                              required:
                                              - key
                                              - path
                                              type: object
                                            type: array
                                          name:
                                            default: ""
                                            type: string
                                          optional:
                                            type: boolean
                                        type: object
                                        x-kubernetes-map-type: atomic
                                      serviceAccountToken:
                                        properties:
                                          audience:
                                            type: string
                                          expirationSeconds:
                                            format: int64
                                            type: integer
                                          path:
                                            type: string
                                          user:
                                            format: int64
                                            type: integer
                                        required:
                                        - path
                                        type: object
                                    type: object
                                  type: array
                              type: object
                            quobyte:
                              properties:
                                group:
                                  type: string
                                readOnly:
                                  type: boolean
                                registry:
                                  type: string
                                tenant:
                                  type: string
                                user:
                                  type: string
                                volume:
                                  type: string
                              required:
                              - registry
                              - volume
                              type: object
                            rbd:
                              properties:
                                fsType:
                                  type: string
                                image:
                                  type: string
                                keyring:
                                  default: /etc/ceph/keyring
                                  type: string
                                monitors:
                                  items:
                                    type: string
                                  type: array
                                pool:
                                  default: rbd
                                  type: string
                                readOnly:
                                  type: boolean
                                secretRef:
                                  properties:
                                    name:
                                      default: ""
                                      type: string
                                  type: object
                                  x-kubernetes-map-type: atomic
                                user:
                                  default: admin
                                  type: string
                              required:
                              - image
                              - monitors
                              type: object
                            scaleIO:
                              properties:
                                fsType:
                                  default: xfs
                                  type: string
                                gateway:
                                  type: string
                                protectionDomain:
                                  type: string
                                readOnly:
                                  type: boolean
                                secretRef:
                                  properties:
                                    name:
                                      default: ""
                                      type: string
                                  type: object
                                  x-kubernetes-map-type: atomic
                                sslEnabled:
                                  type: boolean
                                storageMode:
                                  default: ThinProvisioned
                                  type: string
                                storagePool:
                                  type: string
                                system:
                                  type: string
                                volumeName:
                                  type: string
                              required:
                              - gateway
                              - secretRef
                              - system
                              type: object
                            secret:
                              nullable: true
                              properties:
                                defaultMode:
                                  format: int32
                                  type: integer
                                defaultUser:
                                  format: int64
                                  type: integer
                                items:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      mode:
                                        format: int32
                                        type: integer
                                      path:
                                        type: string
                                      user:
                                        format: int64
                                        type: integer
                                    required:
                                    - key
                                    - path
                                    type: object
                                  type: array
                                optional:
                                  type: boolean
                                secretName:
                                  type: string
                              type: object
                            storageos:
                              nullable: true
                              properties:
                                fsType:
                                  type: string
                                readOnly:
                                  type: boolean
                                secretRef:
                                  properties:
                                    name:
                                      default: ""
                                      type: string
                                  type: object
                                  x-kubernetes-map-type: atomic
                                volumeName:
                                  type: string
                                volumeNamespace:
                                  type: string
                              type: object
                            vsphereVolume:
                              properties:
                                fsType:
                                  type: string
                                storagePolicyID:
                                  type: string
                                storagePolicyName:
                                  type: string
                                volumePath:
                                  type: string
                              required:
                              - volumePath
                              type: object
                          required:
                          - name
                          type: object
                        maxItems: 512
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                    required:
                    - containers
                    type: object
                type: object
                x-kubernetes-validations:
                - message: spec.containers must hold at least one container
                  rule: size(self.spec.containers) > 0
                - message: 'spec.restartPolicy must be Always: the pod runs until
                    the operator replaces it'
                  rule: '!has(self.spec.restartPolicy) || self.spec.restartPolicy
                    == ''Always'''
                - message: 'spec.activeDeadlineSeconds must be left out: the pod is
                    long-lived'
                  rule: '!has(self.spec.activeDeadlineSeconds)'
                - message: 'spec.hostNetwork must be left out: the ports of the sidecar
                    belong to the pod'
                  rule: '!has(self.spec.hostNetwork) || !self.spec.hostNetwork'
                - message: 'spec.shareProcessNamespace and spec.hostPID must be left
                    out: they would show the sidecar''s token and keys to the app'
                  rule: (!has(self.spec.shareProcessNamespace) || !self.spec.shareProcessNamespace)
                    && (!has(self.spec.hostPID) || !self.spec.hostPID)
                - message: ports 9440, 9441, 9443 and 9444 belong to the sidecar
                  rule: self.spec.containers.all(c, !has(c.ports) || c.ports.all(p,
                    !(p.containerPort in [9440, 9441, 9443, 9444]))) && (!has(self.spec.initContainers)
                    || self.spec.initContainers.all(c, !has(c.ports) || c.ports.all(p,
                    !(p.containerPort in [9440, 9441, 9443, 9444]))))
                - message: container names that start with workpulling- are reserved
                  rule: self.spec.containers.all(c, !c.name.startsWith('workpulling-'))
                    && (!has(self.spec.initContainers) || self.spec.initContainers.all(c,
                    !c.name.startsWith('workpulling-')))
                - message: volume names that start with workpulling- are reserved
                  rule: '!has(self.spec.volumes) || self.spec.volumes.all(v, !v.name.startsWith(''workpulling-''))'
                - message: labels and annotations that start with workpulling.dev/
                    are reserved
                  rule: '!has(self.metadata) || ((!has(self.metadata.labels) || self.metadata.labels.all(k,
                    !k.startsWith(''workpulling.dev/''))) && (!has(self.metadata.annotations)
                    || self.metadata.annotations.all(k, !k.startsWith(''workpulling.dev/''))))'
              update:
                default:
                  maxSurge: 25%
                  maxUnavailable: 25%
                description: update limits how many workers a rollout replaces at
                  once.
                properties:
                  maxSurge:
                    anyOf:
                    - type: integer
                    - type: string
                    default: 25%
                    description: maxSurge is how many workers may exist above replicas
                      during a rollout, as a number or as a percentage of replicas,
                      rounded up. With 0, workers that a rollout drains count against
                      maxReplicas, or else against replicas. With other values, draining
                      workers come on top, without limit. Defaults to 25%.
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be a whole number of at least 0 or a percentage
                        from 0% to 100%
                      rule: 'type(self) == string ? self.matches(''^(100|[1-9]?[0-9])%$'')
                        : self >= 0'
                  maxUnavailable:
                    anyOf:
                    - type: integer
                    - type: string
                    default: 25%
                    description: maxUnavailable is how many workers may be missing
                      from replicas during a rollout, as a number or as a percentage
                      of replicas, rounded down. Defaults to 25%.
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be a whole number of at least 0 or a percentage
                        from 0% to 100%
                      rule: 'type(self) == string ? self.matches(''^(100|[1-9]?[0-9])%$'')
                        : self >= 0'
                type: object
                x-kubernetes-validations:
                - message: 'maxSurge and maxUnavailable must not both be 0: a rollout
                    could never start'
                  rule: '!(string(self.maxSurge) in [''0'', ''0%''] && string(self.maxUnavailable)
                    in [''0'', ''0%''])'
            required:
            - flows
            - template
            type: object
            x-kubernetes-validations:
            - message: 'dedup.maxProducers must be 0 or at least the number of flows:
                a worker talks to a producer of each'
              rule: self.dedup.maxProducers == 0 || self.dedup.maxProducers >= size(self.flows)
            - message: 'dedup.producerIdleSeconds must be 0 or at least 10 times resendIntervalMilliseconds:
                a producer that still resends must not be forgotten'
              rule: self.dedup.producerIdleSeconds == 0 || self.dedup.producerIdleSeconds
                * 100 >= self.resendIntervalMilliseconds
            - message: 'template.spec.terminationGracePeriodSeconds must be at least
                drain.timeoutSeconds + 30 (31 if that is absent), or left out: the
                pool then sets it'
              rule: '!has(self.template.spec.terminationGracePeriodSeconds) || self.template.spec.terminationGracePeriodSeconds
                >= (has(self.drain.timeoutSeconds) ? self.drain.timeoutSeconds : 1)
                + 30'
            - message: 'handler.command needs a container named app if the template
                has several containers: the command runs there'
              rule: '!has(self.handler.command) || size(self.template.spec.containers)
                <= 1 || self.template.spec.containers.exists(c, c.name == ''app'')'
            - message: 'the container that runs handler.command must not set command
                or args: move them to handler.command.argv'
              rule: '!has(self.handler.command) || self.template.spec.containers.all(c,
                (c.name != ''app'' && size(self.template.spec.containers) > 1) ||
                (!has(c.command) && !has(c.args)))'
            - message: 'the container that runs handler.command can have only exec
                probes: it runs no server'
              rule: '!has(self.handler.command) || self.template.spec.containers.all(c,
                (c.name != ''app'' && size(self.template.spec.containers) > 1) ||
                ((!has(c.startupProbe) || has(c.startupProbe.exec)) && (!has(c.readinessProbe)
                || has(c.readinessProbe.exec)) && (!has(c.livenessProbe) || has(c.livenessProbe.exec))))'
            - message: 'scaleToZero must be left out if autoscaling is set: autoscaling.minReplicas
                0 scales to zero'
              rule: '!has(self.autoscaling) || !has(self.scaleToZero)'
          status:
            default:
              observedGeneration: -1
            description: status is what the operator last observed of the pool.
            properties:
              brokenReplacements:
                description: brokenReplacements is present for two hours after a broken
                  worker was replaced.
                properties:
                  lastTime:
                    description: lastTime is when the latest round began.
                    format: date-time
                    type: string
                  rounds:
                    description: rounds counts the recent occasions on which broken
                      workers were replaced. Each doubles the delay before the next,
                      from a minute to an hour.
                    format: int32
                    minimum: 1
                    type: integer
                required:
                - lastTime
                - rounds
                type: object
              busy:
                description: busy is the number of workers that run at least one job.
                  Absent means not reported.
                format: int32
                minimum: 0
                type: integer
              conditions:
                description: conditions are Ready, FlowAccepted, Progressing, ScalingActive,
                  Drained, DrainCoversJobs and RolledOut.
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition
                        transitioned from one status to another. This should be when
                        the underlying condition changed.  If that is not known, then
                        using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating
                        details about the transition. This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation
                        that the condition was set based upon. For instance, if .metadata.generation
                        is currently 12, but the .status.conditions[x].observedGeneration
                        is 9, the condition is out of date with respect to the current
                        state of the instance.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating
                        the reason for the condition's last transition. Producers
                        of specific condition types may define expected values and
                        meanings for this field, and whether the values are considered
                        a guaranteed API. The value should be a CamelCase string.
                        This field may not be empty.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              currentRevision:
                description: currentRevision is the revision that the last finished
                  rollout ended on.
                maxLength: 63
                minLength: 1
                type: string
              draining:
                description: draining is the number of workers that finish their jobs
                  before they are deleted.
                format: int32
                minimum: 0
                type: integer
              failingFlows:
                description: failingFlows are the flows whose jobs updateRevision
                  fails, unlike the revision before it. They hold the rollout, also
                  after a restart of their producers.
                items:
                  maxLength: 40
                  minLength: 1
                  type: string
                maxItems: 16
                type: array
                x-kubernetes-list-type: set
              fallback:
                description: fallback is present while new workers get lastGoodRevision.
                properties:
                  problem:
                    description: problem describes why the workers of updateRevision
                      failed to start.
                    properties:
                      cause:
                        description: cause says what is wrong.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      job:
                        description: job is the id of the job that a flow's problem
                          names.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      key:
                        description: key is the key that a flow's problem names.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      reason:
                        description: reason is a CamelCase identifier, as in a condition's
                          reason.
                        maxLength: 64
                        minLength: 1
                        type: string
                      remedy:
                        description: remedy says what to do, if that is known.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      severity:
                        description: severity is Error if the object does not work
                          until a person acts, Warning if it works but needs a person,
                          and Transient if the problem should end by itself.
                        enum:
                        - Error
                        - Warning
                        - Transient
                        type: string
                      worker:
                        description: worker is the worker that a flow's problem names.
                        maxLength: 1024
                        minLength: 1
                        type: string
                    required:
                    - cause
                    - reason
                    - severity
                    type: object
                  retryTime:
                    description: retryTime is the earliest time at which updateRevision
                      is tried again.
                    format: date-time
                    type: string
                required:
                - problem
                - retryTime
                type: object
              lastGoodRevision:
                description: lastGoodRevision is the latest revision that has passed
                  the first step of a rollout. New workers get it while those of updateRevision
                  fail to start. If those fail their jobs, new workers get it only
                  while it still has a worker.
                maxLength: 63
                minLength: 1
                type: string
              observedGeneration:
                description: observedGeneration is the generation that this status
                  describes, or -1 before the operator first writes it.
                format: int64
                minimum: -1
                type: integer
              preemption:
                description: preemption is present while the pool is limited because
                  it has preempted a producer.
                properties:
                  flow:
                    description: flow is the flow of that producer.
                    maxLength: 40
                    minLength: 1
                    type: string
                  maxPods:
                    description: maxPods is how many of the pool's pods fitted beside
                      the producer.
                    format: int32
                    minimum: 0
                    type: integer
                  specHash:
                    description: specHash identifies the specs of the pool and the
                      flow. The limit ends when they change.
                    maxLength: 63
                    minLength: 1
                    type: string
                  time:
                    description: time is when the producer was preempted.
                    format: date-time
                    type: string
                required:
                - flow
                - maxPods
                - specHash
                - time
                type: object
              previousGoodRevision:
                description: previousGoodRevision is present while lastGoodRevision
                  has passed without finishing a job. If it fails one first, this
                  revision becomes the last good one again.
                maxLength: 63
                minLength: 1
                type: string
              problems:
                description: problems are what the conditions report as wrong, the
                  most urgent first.
                items:
                  description: Problem is one thing that is wrong, in parts, so that
                    programs need not parse a message.
                  properties:
                    cause:
                      description: cause says what is wrong.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    job:
                      description: job is the id of the job that a flow's problem
                        names.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    key:
                      description: key is the key that a flow's problem names.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    reason:
                      description: reason is a CamelCase identifier, as in a condition's
                        reason.
                      maxLength: 64
                      minLength: 1
                      type: string
                    remedy:
                      description: remedy says what to do, if that is known.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    severity:
                      description: severity is Error if the object does not work until
                        a person acts, Warning if it works but needs a person, and
                        Transient if the problem should end by itself.
                      enum:
                      - Error
                      - Warning
                      - Transient
                      type: string
                    worker:
                      description: worker is the worker that a flow's problem names.
                      maxLength: 1024
                      minLength: 1
                      type: string
                  required:
                  - cause
                  - reason
                  - severity
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
              ready:
                description: ready is the number of workers counted in replicas whose
                  app is ready.
                format: int32
                minimum: 0
                type: integer
              registered:
                description: registered is the number of workers that are bound to
                  any of the flows. Absent means not reported.
                format: int32
                minimum: 0
                type: integer
              replicaRange:
                description: replicaRange is present if the pool shares a flow and
                  is not sized by spec.autoscaling. It has the limits of its HorizontalPodAutoscaler,
                  or else follows from replicas and scaleToZero.
                properties:
                  max:
                    description: max is the highest number of replicas.
                    format: int32
                    minimum: 0
                    type: integer
                  min:
                    description: min is the lowest number of replicas.
                    format: int32
                    minimum: 0
                    type: integer
                required:
                - max
                - min
                type: object
              replicas:
                description: replicas is the number of live workers that are not draining.
                  Autoscalers read it.
                format: int32
                minimum: 0
                type: integer
              rolloutPeakReady:
                description: rolloutPeakReady is the highest number of ready workers
                  in the current rollout. An old worker is removed to make room only
                  while that many are ready.
                format: int32
                minimum: 1
                type: integer
              selector:
                description: selector selects the workers that replicas counts, in
                  the text form of a label selector. It is set by the first write
                  of the status and is unique in the namespace.
                maxLength: 512
                minLength: 1
                type: string
              shortage:
                description: shortage is present while a pool that shares a flow cannot
                  get more workers. The other pools then take over the jobs that it
                  has no workers for.
                properties:
                  since:
                    description: since is when the shortage began.
                    format: date-time
                    type: string
                  workers:
                    description: workers is the number of workers that are ready or
                      are starting on a node.
                    format: int32
                    minimum: 0
                    type: integer
                required:
                - since
                - workers
                type: object
              updateRevision:
                description: updateRevision is the revision that the spec asks for.
                  It differs from currentRevision while a rollout goes on.
                maxLength: 63
                minLength: 1
                type: string
              updated:
                description: updated is the number of workers counted in replicas
                  that have the newest revision.
                format: int32
                minimum: 0
                type: integer
              workerStartSeconds:
                description: workerStartSeconds is how long recent workers took from
                  creation to readiness.
                format: int32
                minimum: 1
                type: integer
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: 'metadata.name must be at most 40 characters: the names of pods
            are built from it'
          rule: size(self.metadata.name) <= 40
        - message: 'metadata.name must start with a letter and hold only lower-case
            letters, digits and ''-'': it becomes a part of host names'
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
