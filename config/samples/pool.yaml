# Three workers that pull from the flow. The app answers plain HTTP on port 8080; the runtime is added as a sidecar.
# For a pool that scales with its jobs, see pool-builtin-autoscaling.yaml.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: documents-worker
automountServiceAccountToken: false
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata:
  name: documents
spec:
  flows:
    - documents
  replicas: 3
  concurrency: 4
  flowControlWindow: 50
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
        app: documents-worker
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
