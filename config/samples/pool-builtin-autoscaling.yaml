# A pool that the operator scales with its jobs, from no worker to ten. It needs no HPA or KEDA.
# Apply it beside flow.yaml, in place of pool.yaml, with the IMAGE_TAG of dist/images.env:
#
#   sed "s|sample-app:dev|sample-app:$IMAGE_TAG|" config/samples/pool-builtin-autoscaling.yaml | kubectl -n workpulling-samples apply -f -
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
  # No replicas: the operator writes that field, and a GitOps tool would write it back.
  autoscaling:
    minReplicas: 0
    maxReplicas: 10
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
