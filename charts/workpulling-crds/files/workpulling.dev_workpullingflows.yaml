---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: workpullingflows.workpulling.dev
spec:
  group: workpulling.dev
  names:
    categories:
    - workpulling
    kind: WorkPullingFlow
    listKind: WorkPullingFlowList
    plural: workpullingflows
    shortNames:
    - wpf
    singular: workpullingflow
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.backlog
      name: Backlog
      type: integer
    - jsonPath: .status.inFlight
      name: InFlight
      type: integer
    - jsonPath: .status.workers
      name: Workers
      type: integer
    - jsonPath: .status.deadLetters
      name: DeadLetters
      type: integer
    - jsonPath: .spec.queue.type
      name: Queue
      priority: 1
      type: string
    - jsonPath: .status.queue.epoch
      name: Epoch
      priority: 1
      type: integer
    - jsonPath: .status.producer.activePod
      name: Active
      priority: 1
      type: string
    - jsonPath: .status.producer.readyStandbys
      name: Standbys
      priority: 1
      type: integer
    - jsonPath: .status.jobs.scheduled
      name: Scheduled
      priority: 1
      type: integer
    - jsonPath: .status.jobs.blocked
      name: Blocked
      priority: 1
      type: integer
    - jsonPath: .status.jobs.runnable
      name: Runnable
      priority: 1
      type: integer
    - jsonPath: .status.jobs.running
      name: Running
      priority: 1
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.jobs.runnable
      name: Waiting
      type: integer
    - jsonPath: .status.jobs.running
      name: Executing
      type: integer
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: 'WorkPullingFlow is one stream of jobs: a producer that stores
          jobs durably and delivers each at least once to a worker of the pools that
          name this flow, at the pace the workers ask for. A stored job is kept until
          a worker has confirmed it.'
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
            default: {}
            description: 'spec is the desired behaviour of the flow. An empty spec
              is a working flow: a producer without an app, fed through the intake
              Service, with a Local queue.'
            properties:
              allowedServiceAccounts:
                description: allowedServiceAccounts are the names of the ServiceAccounts,
                  in the namespace of the flow, that a worker of this flow may run
                  as. An empty list allows every ServiceAccount that a pool of this
                  flow uses.
                items:
                  maxLength: 253
                  minLength: 1
                  pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              backlog:
                default:
                  maxBytes: 1073741824
                  maxJobs: 1000000
                description: backlog limits the jobs that may wait for a worker.
                properties:
                  maxBytes:
                    default: 1073741824
                    description: maxBytes is how many bytes of payload may wait. Size
                      the volume of a Local queue, or the runtime's memory limit for
                      a Memory queue, well above it. Defaults to 1073741824 (1 GiB).
                    format: int64
                    maximum: 17592186044416
                    minimum: 0
                    type: integer
                  maxJobs:
                    default: 1000000
                    description: maxJobs is how many jobs may wait. Further submitters
                      are told to retry later. If it and maxBytes are 0, a job is
                      admitted only when a worker has room for it. Defaults to 1000000.
                    format: int64
                    maximum: 100000000
                    minimum: 0
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: maxJobs and maxBytes must both be 0 (a job is taken only
                    for free demand) or both be greater
                  rule: (self.maxJobs == 0) == (self.maxBytes == 0)
              callback:
                description: callback receives the outcome of each job at least once.
                  Outcomes are stored until it has accepted them, and no job waits
                  for it.
                properties:
                  events:
                    description: 'events chooses what is posted: the outcome of each
                      job (Jobs), the completion of each batch (Batches), or both
                      (All). Absent means Jobs.'
                    enum:
                    - Jobs
                    - Batches
                    - All
                    type: string
                  signingSecretRef:
                    description: signingSecretRef names the secret that signs each
                      request as the Standard Webhooks specification says. While it
                      is missing or invalid, outcomes wait. A change of the Secret's
                      content needs no restart. A change of this field replaces the
                      producer's pod, which loses the jobs of a Memory queue.
                    properties:
                      key:
                        default: secret
                        description: key is the key whose value is whsec_ followed
                          by 24 to 64 bytes in Base64. During a rotation it holds
                          several such values, one on each line. Defaults to secret.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[-._a-zA-Z0-9]+$
                        type: string
                      name:
                        description: name is the name of the Secret.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                  url:
                    description: url is an http or https URL, to which the producer
                      posts each outcome.
                    maxLength: 2048
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: url must be an absolute http or https URL
                      rule: isURL(self) && url(self).getScheme() in ['http', 'https']
                        && url(self).getHostname() != ''
                required:
                - url
                type: object
              deduplicationWindowSeconds:
                description: deduplicationWindowSeconds is how long a finished job's
                  id is remembered. A job that is submitted again within this time
                  does not run again. Absent means results.retentionSeconds, unless
                  the ids exceed results.maxBytes, and at least 600.
                format: int32
                maximum: 604800
                minimum: 1
                type: integer
              deletionPolicy:
                default: Drain
                description: deletionPolicy is what deleting the flow does to unfinished
                  jobs and dead letters. Drain takes no more jobs, and waits until
                  none of either is left. Refuse waits too, but keeps taking jobs.
                  Discard drops them. Retain deletes the flow at once and keeps its
                  volume for a later flow of the same name. No policy deletes rows
                  in PostgreSQL, which a later flow can adopt. Defaults to Drain.
                enum:
                - Drain
                - Refuse
                - Discard
                - Retain
                type: string
              dispatch:
                default: RoundRobin
                description: dispatch selects the worker for the next job, among those
                  with room for it. RoundRobin takes turns. LeastOutstanding selects
                  the one with the fewest unfinished jobs. Batched gives up to 64
                  waiting jobs in each turn, which saves CPU when many workers run
                  very short jobs. Defaults to RoundRobin.
                enum:
                - RoundRobin
                - LeastOutstanding
                - Batched
                type: string
              history:
                description: history keeps the logs and inputs of jobs for as long
                  as their ids are remembered. Reading them needs the verb read-payload.
                  A change takes effect without a restart.
                minProperties: 1
                nullable: true
                properties:
                  inputs:
                    description: inputs keeps the payload and headers of a job that
                      succeeded, if they fit 4 KiB. Absent means Disabled.
                    enum:
                    - Enabled
                    - Disabled
                    type: string
                  logs:
                    description: logs keeps the last 4 KiB that each of a job's last
                      ten attempts printed or logged. Absent means Disabled.
                    enum:
                    - Enabled
                    - Disabled
                    type: string
                type: object
              inheritedMetadata:
                description: inheritedMetadata is added to every object that the operator
                  makes for this flow, pods included. More specific metadata, such
                  as a template's, wins. A change restarts no producer.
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
              intake:
                default:
                  authentication: Token
                description: intake governs who may submit jobs over the network.
                properties:
                  authentication:
                    default: Token
                    description: authentication is how callers of the intake are identified.
                      Token requires a ServiceAccount token with the audience workpulling.dev
                      and rights on workpullingflows/jobs. TrustedNamespace also lets
                      live pods in the flow's namespace, except those with hostNetwork,
                      submit and look up jobs without a token. It identifies them
                      by IP address, so anyone who can send from such an address can
                      submit. A token that is presented is always checked. Workers,
                      and requests for dead letters or orphans, always need one. A
                      change takes effect without a restart. Defaults to Token.
                    enum:
                    - Token
                    - TrustedNamespace
                    type: string
                  serviceMetadata:
                    description: serviceMetadata is added to the intake Service.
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
                        - message: annotations that start with workpulling.dev/ are
                            reserved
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
                          rule: self.all(k, !k.startsWith('workpulling.dev/') && k
                            != 'app.kubernetes.io/managed-by')
                    type: object
                type: object
              keys:
                description: keys limits and orders the jobs that share a Workpulling-Key.
                  Keys take turns even without it. A change takes effect without a
                  restart.
                properties:
                  deadLetterPolicy:
                    default: Block
                    description: deadLetterPolicy decides what a dead letter does
                      to its key when ordering is Strict. Block holds the key's later
                      jobs until the dead letter is re-driven or dropped, and sets
                      the condition HasBlockedKeys. Skip lets them run. Defaults to
                      Block.
                    enum:
                    - Block
                    - Skip
                    type: string
                  defaultKey:
                    description: defaultKey groups the jobs that have no key. With
                      Type they take turns by their CloudEvents type, so that a failing
                      task does not pause the others, and maxConcurrency caps each
                      task. Type cannot be combined with ordering Strict or maxJobs.
                      Absent means None.
                    enum:
                    - None
                    - Type
                    type: string
                  maxConcurrency:
                    description: maxConcurrency is the most jobs of one key that run
                      at once, across all workers. Absent means no limit.
                    format: int32
                    maximum: 1000000
                    minimum: 1
                    type: integer
                  maxJobs:
                    description: maxJobs is the most unfinished jobs that one key
                      may have. A further job of that key is refused with status 429,
                      so that it cannot fill the backlog for the others. Dead letters
                      do not count. Absent means no limit.
                    format: int32
                    maximum: 1000000000
                    minimum: 1
                    type: integer
                  ordering:
                    default: None
                    description: ordering is the order in which the jobs of one key
                      run. Strict runs one at a time, in the order of submission,
                      also through retries. None promises no order. Defaults to None.
                    enum:
                    - None
                    - Strict
                    type: string
                type: object
                x-kubernetes-validations:
                - message: 'ordering Strict runs one job of a key at a time: remove
                    maxConcurrency or set it to 1'
                  rule: self.ordering != 'Strict' || !has(self.maxConcurrency) ||
                    self.maxConcurrency == 1
                - message: 'defaultKey Type cannot be combined with ordering Strict
                    or maxJobs, which would then apply to whole tasks: remove one
                    of them'
                  rule: '!has(self.defaultKey) || self.defaultKey != ''Type'' || (self.ordering
                    != ''Strict'' && !has(self.maxJobs))'
              limits:
                description: limits bounds how many jobs start and run in the whole
                  flow. A change takes effect without a restart.
                nullable: true
                properties:
                  maxConcurrency:
                    description: maxConcurrency is the most jobs that run at once.
                      Absent means no limit.
                    format: int32
                    maximum: 1000000
                    minimum: 1
                    type: integer
                  startsPerSecond:
                    anyOf:
                    - type: integer
                    - type: string
                    description: 'startsPerSecond is the most handler starts per second,
                      including retries. Write a fraction in quotes or with a suffix:
                      "0.5" and 500m both allow one start every two seconds. Absent
                      means no limit.'
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: startsPerSecond must be between 0.00001 and 1000000;
                        to start no jobs, set spec.suspend to Enabled
                      rule: quantity(string(self)).compareTo(quantity('0.00001'))
                        >= 0 && quantity(string(self)).compareTo(quantity('1M')) <=
                        0
                type: object
              liveness:
                default:
                  deadlineSeconds: 10
                  heartbeatSeconds: 2
                description: liveness configures the heartbeats that detect a lost
                  worker.
                properties:
                  deadlineSeconds:
                    default: 10
                    description: deadlineSeconds is how long a worker may be silent
                      before its unconfirmed jobs go to other workers. It must be
                      at least four times heartbeatSeconds. Defaults to 10.
                    format: int32
                    maximum: 600
                    minimum: 4
                    type: integer
                  heartbeatSeconds:
                    default: 2
                    description: heartbeatSeconds is the interval at which the producer
                      and each worker send each other heartbeats. Defaults to 2.
                    format: int32
                    maximum: 60
                    minimum: 1
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: deadlineSeconds must be at least four times heartbeatSeconds,
                    or one lost heartbeat could cost a healthy worker
                  rule: self.deadlineSeconds >= 4 * self.heartbeatSeconds
              maxFlowControlWindow:
                description: maxFlowControlWindow caps the flow control window of
                  every pool of this flow, in jobs. Absent means no cap.
                format: int32
                maximum: 10000
                minimum: 1
                type: integer
              payload:
                default:
                  maxBytes: 1048576
                description: payload limits the size of one job.
                properties:
                  maxBytes:
                    default: 1048576
                    description: maxBytes is the largest payload of a job. A larger
                      one is refused; submit a reference to the data instead. Defaults
                      to 1048576 (1 MiB).
                    format: int64
                    maximum: 16777216
                    minimum: 1
                    type: integer
                type: object
              producer:
                default: {}
                description: producer configures the pods that store jobs and deliver
                  them to workers.
                properties:
                  deliveryConfirmation:
                    default: Disabled
                    description: deliveryConfirmation decides whether an app on the
                      gRPC producer stream is notified when a job's confirmation is
                      stored. It does not apply to HTTP, where a submitter uses ?wait=confirmed.
                      Defaults to Disabled.
                    enum:
                    - Enabled
                    - Disabled
                    type: string
                  replicas:
                    default: 1
                    description: replicas is the number of producer pods. One owns
                      the queue. The others are standbys, which forward submissions
                      to it and take over if it fails. More than 1 needs a PostgreSQL
                      queue. Defaults to 1.
                    format: int32
                    maximum: 5
                    minimum: 1
                    type: integer
                  retryIntervalMilliseconds:
                    default: 500
                    description: retryIntervalMilliseconds is the time after which
                      the runtime repeats a message that an app on the gRPC producer
                      stream has not answered. It does not apply to HTTP. Defaults
                      to 500.
                    format: int32
                    maximum: 60000
                    minimum: 50
                    type: integer
                  serviceMetadata:
                    description: serviceMetadata is added to the headless Service
                      that workers connect to.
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
                        - message: annotations that start with workpulling.dev/ are
                            reserved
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
                          rule: self.all(k, !k.startsWith('workpulling.dev/') && k
                            != 'app.kubernetes.io/managed-by')
                    type: object
                  streamTimeoutSeconds:
                    default: 60
                    description: streamTimeoutSeconds is how long a gRPC producer
                      stream may be silent before it is closed, which frees the room
                      reserved for its jobs. It does not apply to HTTP. Defaults to
                      60.
                    format: int32
                    maximum: 3600
                    minimum: 1
                    type: integer
                  template:
                    description: template is the producer's pod. Its containers are
                      the app that submits jobs, and the runtime is added as a sidecar.
                      Without containers the runtime runs alone, with the template's
                      placement and metadata, and jobs come in through the intake
                      Service.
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
                        default: {}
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
                            default: []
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
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: 'spec.restartPolicy must be Always: the pod runs until
                        the operator replaces it'
                      rule: '!has(self.spec.restartPolicy) || self.spec.restartPolicy
                        == ''Always'''
                    - message: 'spec.activeDeadlineSeconds must be left out: the pod
                        is long-lived'
                      rule: '!has(self.spec.activeDeadlineSeconds)'
                    - message: 'spec.hostNetwork must be left out: the ports of the
                        sidecar belong to the pod'
                      rule: '!has(self.spec.hostNetwork) || !self.spec.hostNetwork'
                    - message: 'spec.shareProcessNamespace and spec.hostPID must be
                        left out: they would show the sidecar''s token and keys to
                        the app'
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
                      rule: '!has(self.metadata) || ((!has(self.metadata.labels) ||
                        self.metadata.labels.all(k, !k.startsWith(''workpulling.dev/'')))
                        && (!has(self.metadata.annotations) || self.metadata.annotations.all(k,
                        !k.startsWith(''workpulling.dev/''))))'
                type: object
              queue:
                default:
                  type: Local
                description: queue is where jobs are stored until a worker confirms
                  them.
                properties:
                  local:
                    description: local configures the volume of a Local queue. Absent
                      means a volume of 10Gi in the default StorageClass.
                    properties:
                      claimMetadata:
                        description: claimMetadata is added to the PersistentVolumeClaim.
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
                            - message: keys must be qualified names, such as team
                                or example.com/team
                              rule: self.all(k, !format.qualifiedName().validate(k).hasValue())
                            - message: annotations that start with workpulling.dev/
                                are reserved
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
                            - message: keys must be qualified names, such as team
                                or example.com/team
                              rule: self.all(k, !format.qualifiedName().validate(k).hasValue())
                            - message: app.kubernetes.io/managed-by and labels that
                                start with workpulling.dev/ are reserved
                              rule: self.all(k, !k.startsWith('workpulling.dev/')
                                && k != 'app.kubernetes.io/managed-by')
                        type: object
                      size:
                        anyOf:
                        - type: integer
                        - type: string
                        default: 10Gi
                        description: size is the size of the volume, at least 64Mi.
                          It may grow where the StorageClass allows expansion. It
                          can be lowered, for example after a refused expansion, but
                          a volume that exists keeps its size. Defaults to 10Gi.
                        pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: size must be at least 64Mi
                          rule: quantity(string(self)).compareTo(quantity('64Mi'))
                            >= 0
                      storageClassName:
                        description: storageClassName is the StorageClass of the volume.
                          Absent means the default class of the cluster; the empty
                          string means a volume without a class, made by hand.
                        maxLength: 253
                        pattern: ^([a-z0-9]([-.a-z0-9]*[a-z0-9])?)?$
                        type: string
                    type: object
                  operationTimeoutSeconds:
                    default: 10
                    description: operationTimeoutSeconds is the deadline of one operation
                      of the queue. Defaults to 10.
                    format: int32
                    maximum: 300
                    minimum: 1
                    type: integer
                  postgreSQL:
                    description: postgreSQL says where the database of a PostgreSQL
                      queue is.
                    properties:
                      caSecretRef:
                        description: caSecretRef names a Secret with the certificate
                          authority of the server. The runtime then connects with
                          sslmode=verify-full and this authority, unless the connection
                          string sets sslmode or sslrootcert. Changing it replaces
                          the pods.
                        properties:
                          key:
                            default: ca.crt
                            description: key is the key whose value is the certificates,
                              in PEM. No other key of the Secret is mounted. Defaults
                              to ca.crt.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          name:
                            description: name is the name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                            type: string
                        required:
                        - name
                        type: object
                      connectionSecretRef:
                        description: connectionSecretRef names the Secret with the
                          connection string. All its keys are mounted in /etc/workpulling/queue,
                          so the string can refer to a certificate there.
                        properties:
                          key:
                            default: dsn
                            description: key is the key whose value is the connection
                              string, a URL such as postgres://user:password@host/database,
                              or key=value pairs. Defaults to dsn.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          name:
                            description: name is the name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                            type: string
                        required:
                        - name
                        type: object
                    required:
                    - connectionSecretRef
                    type: object
                  retry:
                    default: {}
                    description: retry configures the retries of queue operations
                      after a transient error.
                    properties:
                      attempts:
                        default: 3
                        description: attempts is the most times that an operation
                          is tried. The producer then reloads the queue. Defaults
                          to 3.
                        format: int32
                        maximum: 20
                        minimum: 1
                        type: integer
                      backoffMilliseconds:
                        default: 100
                        description: backoffMilliseconds is the pause before the second
                          try; it doubles with each further one. Defaults to 100.
                        format: int32
                        maximum: 60000
                        minimum: 1
                        type: integer
                    type: object
                  type:
                    default: Local
                    description: type is the kind of queue, and cannot be changed.
                      Local syncs each job to the producer's volume before it answers
                      the submitter. Memory loses unconfirmed jobs when the producer
                      restarts, and counts them in status.lostJobs. PostgreSQL uses
                      your database, and allows several producer pods. Defaults to
                      Local.
                    enum:
                    - Local
                    - Memory
                    - PostgreSQL
                    type: string
                type: object
                x-kubernetes-validations:
                - message: 'queue.type cannot change: the jobs of the old queue would
                    be left behind; make a new flow'
                  rule: self.type == oldSelf.type
                - message: queue.local may be set only where queue.type is Local
                  rule: self.type == 'Local' || !has(self.local)
                - message: queue.postgreSQL must be set where queue.type is PostgreSQL,
                    and nowhere else
                  rule: (self.type == 'PostgreSQL') == has(self.postgreSQL)
                - message: 'queue.local.storageClassName cannot change: a volume stays
                    in its class'
                  rule: '(has(self.local) && has(self.local.storageClassName) ? [self.local.storageClassName]
                    : []) == (has(oldSelf.local) && has(oldSelf.local.storageClassName)
                    ? [oldSelf.local.storageClassName] : [])'
              recoverNonce:
                description: recoverNonce resumes the flow after a terminal failure.
                  Fix the cause, then set it to a new value. Restarting the pod does
                  not resume the flow.
                format: int64
                maximum: 2147483647
                minimum: 1
                type: integer
              redelivery:
                default: {}
                description: redelivery configures the retries of jobs whose handler
                  failed.
                properties:
                  afterExpiry:
                    description: afterExpiry decides whether a job that has run before
                      may start again after its Workpulling-Expires. Retry lets it,
                      so the expiry limits only the first start. DeadLetter makes
                      it a dead letter at that time. Absent means DeadLetter.
                    enum:
                    - Retry
                    - DeadLetter
                    type: string
                  backoff:
                    default:
                      initialMilliseconds: 1000
                      maxMilliseconds: 60000
                    description: backoff is the pause before a failed job runs again.
                    properties:
                      initialMilliseconds:
                        default: 1000
                        description: initialMilliseconds is the pause after the first
                          failure; it doubles with each further one. Defaults to 1000.
                        format: int32
                        maximum: 3600000
                        minimum: 1
                        type: integer
                      maxMilliseconds:
                        default: 60000
                        description: maxMilliseconds is the longest pause. Defaults
                          to 60000.
                        format: int32
                        maximum: 86400000
                        minimum: 1
                        type: integer
                    type: object
                    x-kubernetes-validations:
                    - message: initialMilliseconds must not be greater than maxMilliseconds
                      rule: self.initialMilliseconds <= self.maxMilliseconds
                  maxAttempts:
                    default: 20
                    description: maxAttempts is the number of failed attempts after
                      which a job becomes a dead letter. 0 means no limit. Defaults
                      to 20.
                    format: int32
                    maximum: 10000
                    minimum: 0
                    type: integer
                  pausePolicy:
                    description: 'pausePolicy decides whether failures hold jobs back.
                      OnFailures pauses a pool whose jobs all fail, and lets them
                      keep their last attempts for the end of an outage. A failing
                      key is not paused: it runs at full speed on about three quarters
                      of the slots, so protect a fragile service with spec.limits.
                      With Never, failures alone hold nothing back, and each uses
                      an attempt. Absent means OnFailures.'
                    enum:
                    - OnFailures
                    - Never
                    type: string
                type: object
              results:
                description: results keeps the answer of each job's successful attempt.
                  Absent means that none is kept; removing the field removes the stored
                  results.
                properties:
                  maxBytes:
                    description: maxBytes limits the total size of all results. Each
                      counts its size plus 512 bytes. Without deduplicationWindowSeconds,
                      the logs and inputs of successes count too. Above the limit,
                      the oldest are removed early. Their ids stay until the ids alone
                      exceed it, at 512 bytes each. Absent means a tenth of a Local
                      queue's volume, and otherwise 1 GiB.
                    format: int64
                    maximum: 17592186044416
                    minimum: 1024
                    type: integer
                  maxResultBytes:
                    description: maxResultBytes is the largest result of one job.
                      A job with a larger result is confirmed, and its result is reported
                      as too large. Absent means 1 MiB, or less if maxBytes does not
                      allow that.
                    format: int64
                    maximum: 8388608
                    minimum: 1
                    type: integer
                  retentionSeconds:
                    default: 86400
                    description: retentionSeconds is how long a result is kept. Defaults
                      to 86400 (one day).
                    format: int32
                    maximum: 31536000
                    minimum: 1
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: maxBytes must be at least maxResultBytes plus 512, or the
                    largest result could not be kept
                  rule: '!has(self.maxResultBytes) || !has(self.maxBytes) || self.maxResultBytes
                    + 512 <= self.maxBytes'
              runtime:
                default: {}
                description: runtime configures Workpulling's container in the producer
                  pod.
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
                    description: 'resources are the compute resources of the runtime.
                      A change reaches the running producer as updatePolicy says.
                      Absent means the operator''s default: requests of 50m CPU and
                      64Mi memory and a memory limit of 512Mi, unless the chart''s
                      runtime.resources is set. An empty object means none.'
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
                    description: updatePolicy decides when the running producer gets
                      new resources, or the new version of the runtime after an upgrade
                      of the operator. OnNextRollout waits for the next change of
                      producer.template, or a kubectl rollout restart of the StatefulSet;
                      a pod that is replaced for another reason keeps the old ones.
                      Rolling replaces the pod at once. Manual waits until the pod
                      is replaced for any reason, such as a person deleting it. Defaults
                      to OnNextRollout.
                    enum:
                    - OnNextRollout
                    - Rolling
                    - Manual
                    type: string
                type: object
              schedules:
                description: schedules are jobs that the producer stores periodically.
                  A schedule waits for its unfinished job, and makes up for missed
                  times with one job. Editing or removing a schedule cancels its job,
                  unless that is running.
                items:
                  description: ScheduleSpec describes a job that the producer stores
                    periodically.
                  properties:
                    cron:
                      description: cron has the five fields of a CronJob's schedule,
                        such as "0 3 * * *", or is a macro such as "@daily". The flow's
                        status reports a wrong expression.
                      maxLength: 256
                      minLength: 1
                      type: string
                    everySeconds:
                      description: everySeconds is a fixed period. The first job is
                        due one period after the schedule is added.
                      format: int32
                      maximum: 31536000
                      minimum: 1
                      type: integer
                    name:
                      description: name identifies the schedule, and is part of the
                        ids of its jobs.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-_a-z0-9]*[a-z0-9])?$
                      type: string
                    payload:
                      description: payload is the body of the jobs. It is sent as
                        application/json if it is valid JSON, and otherwise as text/plain.
                        Absent means {}.
                      maxLength: 2048
                      minLength: 1
                      type: string
                    timeZone:
                      description: timeZone is the IANA time zone of cron, such as
                        Europe/Paris. Absent means UTC.
                      maxLength: 64
                      minLength: 1
                      type: string
                    type:
                      description: type is the CloudEvents type of the jobs, which
                        is the task's name in the SDKs. Absent means the default type.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[!-~]+$
                      type: string
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: set exactly one of cron and everySeconds
                    rule: has(self.cron) != has(self.everySeconds)
                  - message: 'timeZone applies only to cron: remove it'
                    rule: has(self.cron) || !has(self.timeZone)
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              suspend:
                default: Disabled
                description: 'suspend stops the flow without losing anything while
                  it is Enabled: new jobs are refused, stored ones stay stored, running
                  ones finish. The pod stays. Defaults to Disabled.'
                enum:
                - Enabled
                - Disabled
                type: string
              suspendDispatch:
                description: suspendDispatch starts no job while it is Enabled. Running
                  jobs finish, and new ones are stored while the backlog has room,
                  unless suspend is Enabled too. Absent means Disabled.
                enum:
                - Enabled
                - Disabled
                type: string
              suspendTasks:
                description: suspendTasks names up to 64 tasks, by their CloudEvents
                  type, of which no job starts. Their running jobs finish, and their
                  new ones are stored while the backlog has room.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              wakeAheadSeconds:
                description: wakeAheadSeconds is how long before its start time a
                  scheduled job asks autoscalers for a worker. Set it to the time
                  that a new worker needs to become ready. Absent means 60.
                format: int32
                maximum: 86400
                minimum: 1
                type: integer
            type: object
            x-kubernetes-validations:
            - message: backlog.maxBytes must be at least payload.maxBytes, or the
                largest job could never be admitted
              rule: '!has(self.backlog) || self.backlog.maxBytes == 0 || self.backlog.maxBytes
                >= self.payload.maxBytes'
            - message: 'producer.replicas above 1 needs a queue that several pods
                can open: queue.type PostgreSQL'
              rule: '!has(self.producer) || !has(self.producer.replicas) || self.producer.replicas
                == 1 || has(self.queue) && self.queue.type == ''PostgreSQL'''
            - message: 'deletionPolicy Retain needs a durable queue: queue.type Local
                or PostgreSQL'
              rule: '!has(self.deletionPolicy) || self.deletionPolicy != ''Retain''
                || !has(self.queue) || self.queue.type != ''Memory'''
          status:
            default:
              observedGeneration: -1
            description: status is what the operator last observed of the flow.
            properties:
              backlog:
                description: backlog is the number of stored jobs that no worker holds.
                  Absent means not reported.
                format: int64
                minimum: 0
                type: integer
              conditions:
                description: conditions are Ready, ProducerAvailable, QueueAvailable,
                  WorkersBound, DeliveryFailed, DeliveryStalled, HasDeadLetters, HasStrandedJobs
                  and FeaturesSupported. HasBlockedKeys and CallbackFailing appear
                  if the spec uses those features.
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
              deadLetters:
                description: deadLetters is the number of jobs that exhausted their
                  attempts or were rejected. They stay until re-driven or dropped.
                  Absent means not reported.
                format: int64
                minimum: 0
                type: integer
              inFlight:
                description: inFlight is the number of jobs that workers hold and
                  have not settled. Absent means not reported.
                format: int64
                minimum: 0
                type: integer
              intakeURL:
                description: intakeURL is where jobs are submitted from inside the
                  cluster.
                maxLength: 512
                minLength: 1
                type: string
              jobs:
                description: jobs counts the unfinished jobs by what they wait for.
                  Absent means not reported.
                properties:
                  blocked:
                    description: blocked is the number of jobs that are due, but that
                      spec.keys, spec.limits, their task or their unique name holds
                      back. More workers would not start them.
                    format: int64
                    minimum: 0
                    type: integer
                  runnable:
                    description: runnable is the number of jobs that wait only for
                      a free slot of a worker.
                    format: int64
                    minimum: 0
                    type: integer
                  running:
                    description: running is the number of jobs whose handler has started.
                    format: int64
                    minimum: 0
                    type: integer
                  scheduled:
                    description: scheduled is the number of jobs that wait for their
                      start time, or for the end of a retry's back-off.
                    format: int64
                    minimum: 0
                    type: integer
                type: object
              lastFailure:
                description: lastFailure is the latest failure reported by the condition
                  DeliveryFailed. It remains after a recovery.
                properties:
                  message:
                    description: message is a human-readable description of the failure.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  reason:
                    description: reason is the reason of the condition DeliveryFailed
                      at the time.
                    maxLength: 64
                    minLength: 1
                    type: string
                  recoverNonce:
                    description: recoverNonce is set if the failure was terminal.
                      Once spec.recoverNonce differs from it, the flow resumes and
                      this field is removed.
                    format: int64
                    minimum: 0
                    type: integer
                  stage:
                    description: 'stage is the step that failed: Load, Store, Accept,
                      Confirm or Protocol.'
                    maxLength: 16
                    minLength: 1
                    type: string
                  time:
                    description: time is when the failure was first observed.
                    format: date-time
                    type: string
                type: object
              lastLoss:
                description: lastLoss is what was still missing when a change of spec.recoverNonce
                  last resumed the flow on a queue that had lost writes.
                properties:
                  jobs:
                    description: jobs is a lower bound of the number of missing jobs.
                      It is absent if only changes to jobs are known to be missing.
                    format: int64
                    minimum: 1
                    type: integer
                  message:
                    description: message names what is missing.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  recoverNonce:
                    description: recoverNonce is the spec.recoverNonce that accepted
                      the loss.
                    format: int64
                    minimum: 1
                    type: integer
                type: object
              limitedTasks:
                description: limitedTasks are the tasks that are suspended, or whose
                  workers declare a limit.
                items:
                  description: LimitedTaskStatus describes a task that has a limit
                    or is suspended.
                  properties:
                    limits:
                      description: limits says what applies to the task, such as "suspended,
                        1 at a time, 2/s".
                      maxLength: 1024
                      minLength: 1
                      type: string
                    name:
                      description: name is the CloudEvents type of the task's jobs.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    waitsFor:
                      description: waitsFor says how many of its jobs wait for each
                        of those. Absent means none.
                      maxLength: 1024
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 320
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              lostJobs:
                description: lostJobs is the total number of lost jobs, and never
                  decreases. For a Memory queue it adds up the jobs and dead letters
                  that the producer last reported before each restart or replacement.
                  For other queues it adds up the losses recorded in lastLoss. Absent
                  means not reported yet.
                format: int64
                minimum: 0
                type: integer
              memory:
                description: memory holds the counts from which lostJobs is computed
                  for a Memory queue.
                properties:
                  heldJobs:
                    description: heldJobs is how many jobs, dead letters included,
                      the pod held.
                    format: int64
                    minimum: 0
                    type: integer
                  lostJobs:
                    description: lostJobs is the number of jobs lost in restarts of
                      this pod's runtime.
                    format: int64
                    minimum: 0
                    type: integer
                  podUID:
                    description: podUID is the UID of the producer pod that reported
                      last.
                    maxLength: 63
                    minLength: 1
                    type: string
                type: object
              observedGeneration:
                description: observedGeneration is the generation that this status
                  describes, or -1 before the operator first writes it.
                format: int64
                minimum: -1
                type: integer
              orphanedJobs:
                description: orphanedJobs is the number of jobs stored over an hour
                  ago whose submitter never acknowledged the receipt. Absent means
                  not reported.
                format: int64
                minimum: 0
                type: integer
              position:
                description: position is the queue's last known write position. A
                  recovery compares the queue with it to detect lost writes.
                properties:
                  lastSequence:
                    description: lastSequence is the sequence of the newest job. It
                      is updated only together with other fields, so it can be behind.
                    format: int64
                    minimum: 1
                    type: integer
                  queueID:
                    description: queueID identifies the queue.
                    maxLength: 256
                    minLength: 1
                    type: string
                  recoverNonce:
                    description: recoverNonce is the spec.recoverNonce under which
                      the queue last ran.
                    format: int64
                    minimum: 1
                    type: integer
                type: object
              problems:
                description: problems are what is wrong with the flow, the most urgent
                  first. A condition shows only one of its problems.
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
              producer:
                description: producer shows the active pod and the standbys of a PostgreSQL
                  queue.
                properties:
                  activePod:
                    description: activePod is the name of the pod that owns the queue.
                      Absent means that no owner is known.
                    maxLength: 253
                    minLength: 1
                    type: string
                  fencedEpochs:
                    description: fencedEpochs are the epochs of the latest producers
                      that lost the queue to another, in ascending order. Each has
                      been reported in an Event.
                    items:
                      format: int64
                      minimum: 1
                      type: integer
                    maxItems: 16
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: set
                  readyStandbys:
                    description: readyStandbys is the number of pods that could take
                      over now.
                    format: int32
                    minimum: 0
                    type: integer
                type: object
              queue:
                description: queue describes the data of the queue. Absent means not
                  reported.
                properties:
                  epoch:
                    description: epoch increases each time a producer loads the queue.
                      Only the producer with the latest epoch can write.
                    format: int64
                    minimum: 1
                    type: integer
                  formatVersion:
                    description: formatVersion is the version of the format of the
                      stored data.
                    format: int32
                    minimum: 1
                    type: integer
                  id:
                    description: id identifies the queue that the producer loaded
                      last.
                    maxLength: 256
                    minLength: 1
                    type: string
                  watermark:
                    description: watermark is an opaque record of the queue's write
                      position. A producer compares it with the queue that it loads,
                      to detect lost writes.
                    maxLength: 256
                    minLength: 1
                    type: string
                type: object
              workers:
                description: workers is the number of workers that are bound to the
                  producer. Absent means not reported.
                format: int32
                minimum: 0
                type: integer
            type: object
        type: object
        x-kubernetes-validations:
        - message: 'metadata.name must be at most 40 characters: the names of Services
            and pods are built from it'
          rule: size(self.metadata.name) <= 40
        - message: 'metadata.name must start with a letter and hold only lower-case
            letters, digits and ''-'': it becomes the name of a Service'
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      status: {}
