# A worker in Node.js that takes its jobs over gRPC, several at a time on one stream:
#
#   workpulling run -f examples/node-grpc/flow.yaml
#
# Before: npm ci --ignore-scripts --prefix examples/node-grpc. The file is named because the directory holds other JSON.
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata:
  name: words
spec:
  redelivery:
    maxAttempts: 5
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata:
  name: words
spec:
  flows:
    - words
  replicas: 2
  concurrency: 8
  handler:
    stream:
      timeoutSeconds: 30
  template:
    spec:
      containers:
        - name: app
          image: words-node # node:26 with this directory, its modules, and app.proto as APP_PROTO
          command: ["node", "app.js"]
