# Three flows that split a document, process its pages and join them. README.md walks through it.
#
#   workpulling run -f flow.yaml
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata:
  name: split
spec:
  deduplicationWindowSeconds: 86400 # no shorter than that of pages, which would refuse a changed document under an old id
  results: {}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata:
  name: pages
spec:
  deduplicationWindowSeconds: 86400 # outlasts the retries of split, and leaves time to redrive it
  payload: {maxBytes: 65536}
  redelivery: {maxAttempts: 5} # few, because a batch ends only when its bad pages have used them
  results: {retentionSeconds: 86400}
  callback: {url: "https://join-intake/v1/flows/join/jobs", events: Batches}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata:
  name: join
spec:
  limits: {maxConcurrency: 1} # so that an earlier report of a document cannot replace a later one
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata:
  name: split
spec:
  flows: [split]
  template:
    spec:
      serviceAccountName: split
      automountServiceAccountToken: false
      containers:
        - name: app
          image: workpulling/pipeline:dev
          command: [python3, split.py]
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata:
  name: pages
spec:
  flows: [pages]
  replicas: 2
  template:
    spec:
      automountServiceAccountToken: false
      containers:
        - name: app
          image: workpulling/pipeline:dev
          command: [python3, page.py]
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata:
  name: join
spec:
  flows: [join]
  template:
    spec:
      serviceAccountName: join
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 65532
      containers:
        - name: app
          image: workpulling/pipeline:dev
          command: [python3, join.py]
          volumeMounts:
            - {name: reports, mountPath: /app/reports}
      volumes:
        - name: reports
          persistentVolumeClaim: {claimName: reports}
