# Three workers that run a command for each job (spec.handler.command), in an image without a shell.
# Apply it instead of pool.yaml, beside flow.yaml:
#
#   sed "s|sample-app:dev|sample-app:$IMAGE_TAG|" config/samples/pool-command.yaml | kubectl -n workpulling-samples apply -f -
apiVersion: v1
kind: ServiceAccount
metadata:
  name: documents-worker # the same as in pool.yaml: the flow documents allows it
automountServiceAccountToken: false
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata:
  name: commands
spec:
  flows:
    - documents
  replicas: 3
  concurrency: 4
  flowControlWindow: 50
  handler:
    command:
      argv: ["/app", "work", "--store=http://effects", "--once"]
      timeoutSeconds: 30
  drain:
    timeoutSeconds: 60
  template:
    metadata:
      labels:
        app: commands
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
