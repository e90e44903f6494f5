# One pool for two streams of jobs: documents (flow.yaml) and receipts. Each worker runs at most four jobs at a time, of both flows
# together and in turn; a flow that is missing or suspended does not stop the other. Apply it beside flow.yaml:
#
#   sed "s|sample-app:dev|sample-app:$IMAGE_TAG|" config/samples/pool-two-flows.yaml | kubectl -n workpulling-samples apply -f -
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata:
  name: receipts
spec:
  queue:
    type: Local
    local:
      size: 1Gi
  backlog:
    maxJobs: 1000
    maxBytes: 268435456
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: documents-worker # the same as in pool.yaml: the flow documents allows it
automountServiceAccountToken: false
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata:
  name: clerks
spec:
  flows:
    - documents
    - receipts
  replicas: 2
  concurrency: 4 # of both flows together
  flowControlWindow: 20 # of each flow
  dedup:
    maxProducers: 1024
    producerIdleSeconds: 600 # finished jobs of a producer that is away for ten minutes do not run again
  handler:
    http:
      port: 8080
      path: /
      timeoutSeconds: 30
  drain:
    timeoutSeconds: 60
  template:
    metadata:
      labels:
        app: clerks
    spec:
      serviceAccountName: documents-worker
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: app
          image: workpulling/sample-app:dev
          args: ["work", "--store=http://effects"]
          ports:
            - name: http
              containerPort: 8080
          resources:
            requests:
              cpu: 20m
              memory: 32Mi
            limits:
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
