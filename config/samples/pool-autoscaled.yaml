# The pool for hpa.yaml, hpa-backlog.yaml or keda-scaledobject.yaml. Use it in place of pool.yaml.
# To scale without those, see pool-builtin-autoscaling.yaml.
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
  # No replicas: the autoscaler writes that field, and a GitOps tool would write it back.
  concurrency: 4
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
