# A worker in plain Node.js, without a dependency:
#
#   workpulling run -f examples/node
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
  concurrency: 4
  template:
    spec:
      containers:
        - name: app
          image: node:26
          command: ["node", "app.js"]
          ports:
            - name: http
              containerPort: 8080
