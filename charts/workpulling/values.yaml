# Names are <release>-workpulling, or <release> where it already holds the name of the chart.
nameOverride: ""
fullnameOverride: ""

crds:
  # Auto: install and upgrade the CRDs, unless they exist and belong to something else, such as the chart workpulling-crds, or watchNamespaces
  # is set. helm template and Argo CD cannot see the owner, so set Disabled there if you use that chart. Uninstalling never removes the CRDs.
  install: Auto

image:
  repository: workpulling/workpulling
  # Default: the appVersion of the chart.
  tag: ""
  # Takes precedence over the tag, for example sha256:….
  digest: ""
  pullPolicy: IfNotPresent
# Pull secrets of the operator and the scaler.
imagePullSecrets: []

# Image of the runtime in producer, worker and source pods. Default: the image of the operator, which holds every binary,
# and for producers and workers the small image that was built with it, unless image.repository is a mirror.
runtimeImage: ""
# Image of producers and workers only, such as a mirror of the small image. Takes precedence over runtimeImage.
sidecarImage: ""

# Settings for the sidecar of every producer and worker.
runtime:
  # Pull secrets of the sidecar's image, as [{name: …}]. Each namespace with flows or pools needs its own copy.
  imagePullSecrets: []
  # Default resources. A flow or pool can set its own.
  resources: {}
  # Environment variables, such as OTEL_EXPORTER_OTLP_ENDPOINT, as a container's env.
  env: []

# Labels and annotations of every object that the operator makes. spec.inheritedMetadata of a flow, pool or source adds to them.
# The chart's own objects take commonLabels instead.
inheritedMetadata:
  labels: {}
  annotations: {}

# One replica works, the others stand by. A PodDisruptionBudget exists only for more than one.
replicas: 2
leaderElection: true

log:
  # debug, info or error
  level: info
  # json or console
  format: json

resources:
  requests:
    cpu: 50m
    memory: 96Mi
  limits:
    memory: 512Mi

serviceAccount:
  create: true
  # Default: the full name of the release. Must be set where create is false.
  name: ""
  annotations: {}

# Empty: flows and pools of all namespaces, with rights on the whole cluster. A list: those of these namespaces, by Roles in each, and nothing of
# this chart is of the whole cluster. docs/operate/security.md says what is lost. The namespaces have to be there.
watchNamespaces: []

rbac:
  create: true
  # Adds flows and pools to the built-in roles view, edit and admin.
  aggregateToDefaultRoles: true
  # The ClusterRoles workpulling-viewer, -submitter and -admin for people, workpulling-app and -connect for apps, a policy that restricts
  # the people's tokens, and the operator's right to grant port-forwards to producer pods. See docs/operate/access.md.
  accessRoles: true

# A ValidatingAdmissionPolicy lets a worker touch the Lease of its own pod and no other, whatever roles its ServiceAccount has. It needs the
# right to make objects of the whole cluster. Without it, a worker can write any Lease of its namespace.
workerLeasePolicy:
  enabled: true

# NetworkPolicies close what they do not name, so they are off until it is known who submits jobs and who scrapes metrics. See
# docs/operate/security.md. Whether they are enforced is up to the network plugin of the cluster.
networkPolicy:
  # One for the operator itself.
  enabled: false
  # Who may read metrics, those of flows and pools included: peers as a NetworkPolicy has them. Nobody by default.
  scrapers: []
  flows:
    # One for each flow and pool, made by the operator. Off again removes them.
    enabled: false
    # Who may reach the intakes. A peer without namespaceSelector is of the namespace of the flow.
    submitters:
      - podSelector: {}
    # The ports of your own containers: Open to everybody, as without a policy, or Closed but for what policies of yours open.
    appPorts: Open

certificates:
  # The issuer of cert-manager that gives the certificates of producers and workers. Without a name the operator's own authority does.
  issuer:
    kind: ClusterIssuer
    name: ""
    group: cert-manager.io

# How many pools, of all namespaces, may replace their workers at a time; the others wait for their turn. 0: no limit.
maxConcurrentRollouts: 0

# Tell the Cluster Autoscaler, by its annotation on workers, which of them it may move.
safeToEvict: true

# Whether new workers are spread over nodes and zones: Always, Never, or Auto, which means unless Karpenter is installed.
workerSpread: Auto

# The process through which autoscalers read how many jobs wait. docs/guides/hpa-and-keda.md says which way is for whom.
scaler:
  enabled: false
  replicas: 2
  # external.metrics.k8s.io, which a HorizontalPodAutoscaler reads. A cluster has one source of external metrics. Disabled; Auto: made where the
  # cluster says that there is no other, and not by helm template or tools that use it, such as Argo CD; Enabled: made, but the chart fails where there is
  # another. Without a cluster to ask, Enabled would take the place of another.
  externalMetrics: Auto
  # The pod's port for external metrics. 0 chooses 10250 on GKE, whose private clusters block other ports, and 6443 elsewhere.
  port: 0
  keda:
    # KEDA's external scaler.
    enabled: false
    # Secret whose key ca.crt holds the authorities of the client certificates that KEDA has to present. Without one, whoever reaches the port reads
    # the numbers.
    clientCASecret: ""
    # Who may reach the port, where networkPolicy.enabled: peers as a NetworkPolicy has them. Nobody by default.
    from: []
  resources:
    requests:
      cpu: 20m
      memory: 64Mi
    limits:
      memory: 256Mi
  # Further flags; `scaler -h` lists them.
  extraArgs: []

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

metrics:
  serviceMonitor:
    # Needs the ServiceMonitor kind in the cluster.
    enabled: false
    interval: 30s
    labels: {}
    # Rules that change or drop samples before Prometheus stores them.
    metricRelabelings: []
  podMonitor:
    # Scrapes producers, workers and sources. Needs the PodMonitor kind in the cluster.
    enabled: false
    interval: 30s
    labels: {}
    metricRelabelings: []
  dashboard:
    # A ConfigMap with a Grafana dashboard.
    enabled: false
    labels: {}
    annotations: {}
  prometheusRule:
    # Alerts, each with a page in docs/runbooks. Needs the PrometheusRule kind in the cluster.
    enabled: false
    labels: {}

commonLabels: {}
podLabels: {}
podAnnotations: {}
# Added to the security context of the operator's and the scaler's pods, which has runAsNonRoot and the seccomp profile RuntimeDefault.
podSecurityContext: {}
# Further environment variables of the operator and the scaler, as a container's env.
extraEnv: []
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
# Default: spread over nodes where possible.
topologySpreadConstraints: []
# Further flags of the operator; docs/reference/operator-flags.md lists them. They come last, so they win over those that the chart sets.
extraArgs: []
