# A Go worker with two tasks. In this directory:
#
#   go build -o app .
#   workpulling run -f flow.yaml
#   ./app ana@example.com            # in a second terminal
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: shop}
spec:
  results: {}
  redelivery: {maxAttempts: 150, backoff: {maxMilliseconds: 900000}} # about a day, to outlast an outage
  keys: {defaultKey: Type} # the tasks take turns
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: shop}
spec:
  flows: [shop]
  replicas: 1
  concurrency: 8
  handler: {stream: {}}
  template:
    spec:
      containers:
        - name: app
          image: registry.example.com/shop:1 # a run on one machine ignores it
          command: [./app]
