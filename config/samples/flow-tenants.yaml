# A flow that many tenants share. Submit each job with the header Workpulling-Key: TENANT.
# Every field below can be changed without a restart.
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata:
  name: imports
spec:
  keys:
    ordering: Strict # one job of a tenant at a time, in the order of submission
    deadLetterPolicy: Block # a failed import holds that tenant's later ones
  limits:
    startsPerSecond: "2.5" # a fraction needs quotes
    maxConcurrency: 20
  results:
    retentionSeconds: 86400
    maxBytes: 268435456
  callback:
    url: http://billing/imports/finished # a Service in the flow's namespace
  wakeAheadSeconds: 120 # a new worker needs about two minutes
