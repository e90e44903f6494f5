# Three workers whose app takes its jobs from a stream to the sidecar instead of listening (spec.handler.stream): several jobs a frame, for high
# rates. Apply it instead of pool.yaml, beside flow.yaml:
#
#   sed "s|sample-app:dev|sample-app:$IMAGE_TAG|" config/samples/pool-stream.yaml | kubectl -n workpulling-samples apply -f -
apiVersion: v1
kind: ServiceAccount
metadata:
  name: documents-worker # the same as in pool.yaml: the flow documents allows it
automountServiceAccountToken: false
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata:
  name: readers
spec:
  flows:
    - documents
  replicas: 3
  concurrency: 4
  flowControlWindow: 50
  handler:
    stream:
      timeoutSeconds: 30
  drain:
    timeoutSeconds: 60
  template:
    metadata:
      labels:
        app: readers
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
          args: ["work", "--store=http://effects", "--stream"]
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
