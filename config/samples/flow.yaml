# One stream of jobs. Without a producer.template the producer pod is the runtime alone, and jobs come in through the
# Service documents-intake.
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata:
  name: documents
spec:
  queue:
    type: Local # accepted means: synced to the volume
    local:
      size: 1Gi
  backlog:
    maxJobs: 1000 # beyond it submitters are asked to come back
    maxBytes: 268435456
  payload:
    maxBytes: 262144
  deduplicationWindowSeconds: 3600
  dispatch: RoundRobin # or LeastOutstanding for jobs of very different length, or Batched for very short ones
  redelivery:
    maxAttempts: 10
    backoff:
      initialMilliseconds: 200
      maxMilliseconds: 10000
  allowedServiceAccounts:
    - documents-worker
