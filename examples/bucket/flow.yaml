# Files in a bucket: each S3 notification in an SQS queue is a job. README.md walks through it.
#
#   workpulling run -f flow.yaml
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata:
  name: compress
spec:
  results: {}
---
apiVersion: workpulling.dev/v1alpha1
kind: JobSource
metadata:
  name: uploads
spec:
  flow: compress
  sqs:
    queueURL: http://127.0.0.1:5555/123456789012/uploads
    region: us-east-1
  readAhead: {maxJobs: 1000}
  credentialsSecretRef: {name: emulator}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata:
  name: compress
spec:
  flows: [compress]
  concurrency: 4
  handler:
    http: {timeoutSeconds: 600}
  template:
    spec:
      containers:
        - name: app
          image: registry.invalid/compress
          command: [python3, worker.py]
          envFrom:
            - secretRef: {name: emulator}
---
apiVersion: v1
kind: Secret
metadata:
  name: emulator
stringData: # moto accepts any key
  AWS_ACCESS_KEY_ID: testing
  AWS_SECRET_ACCESS_KEY: testing
  AWS_DEFAULT_REGION: us-east-1
  AWS_ENDPOINT_URL: http://127.0.0.1:5555
