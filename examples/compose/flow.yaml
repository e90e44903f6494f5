# Compose and a cluster both use this file.
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata:
  name: reports
spec:
  deduplicationWindowSeconds: 86400 # how long a finished job's id prevents a second run
  history: # keeps the end of each job's log, and a small input, for that time
    logs: Enabled
    inputs: Enabled
  results:
    retentionSeconds: 86400
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata:
  name: reports
spec:
  flows: [reports]
  autoscaling: # a run on one machine ignores it
    minReplicas: 1
    maxReplicas: 10
  concurrency: 4 # jobs at a time for each replica
  handler:
    http:
      port: 8080
      timeoutSeconds: 60
  template:
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: app
          image: registry.example.com/reports:1 # a run on one machine ignores it
          command: [python3, -u, tasks.py]
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
            limits:
              memory: 512Mi # shared by the worker and the processes of its four jobs
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
