# The Celery app of original/ in a cluster: a flow as its broker, `celery worker` in a pool, and the site and beat beside it.
# The image has tini, the files of original/ in shop/, and two more lines in shop/settings.py:
#
#   import workpulling.celery
#   CELERY_BROKER_URL = "workpulling://shop"
#
# The Secret shop-db has PostgreSQL's variables, such as PGHOST, PGUSER and PGPASSWORD.
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata:
  name: shop
spec:
  redelivery: # about a day, to outlast an outage
    maxAttempts: 150
    backoff:
      maxMilliseconds: 900000
  keys:
    defaultKey: Type # the tasks take turns
  payload:
    maxBytes: 8388608 # for long chains and large arguments
  wakeAheadSeconds: 60 # a worker starts this long before a countdown ends
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata:
  name: shop
spec:
  flows: [shop]
  concurrency: 2 # the same as Celery's
  submitsOnlyFromJobs: Enabled # only running tasks publish, so the pool may scale to zero
  autoscaling:
    minReplicas: 0
    maxReplicas: 2
  handler:
    http:
      timeoutSeconds: 600 # above the longest task, so that a node drain waits for it
  template:
    spec:
      serviceAccountName: shop
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 65532
      containers:
        - name: app
          image: registry.invalid/shop
          # As process 1, Celery would ignore a SIGTERM during its start, and hold up a node drain.
          command: [tini, --, celery, --app=shop, worker, --concurrency=2, --loglevel=info]
          envFrom:
            - secretRef: {name: shop-db}
          volumeMounts:
            - {name: submitter-ca, mountPath: /etc/workpulling/ca, readOnly: true}
            - {name: submitter-token, mountPath: /var/run/secrets/workpulling.dev, readOnly: true}
            - {name: mail, mountPath: /app/mail}
      volumes:
        - name: submitter-ca
          configMap: {name: workpulling-ca}
        - name: submitter-token
          projected:
            sources:
              - serviceAccountToken: {audience: workpulling.dev, path: token, expirationSeconds: 86400} # not renewed during a node drain
        - name: mail
          persistentVolumeClaim: {claimName: mail}
---
# Beat publishes without a job, so it runs outside the pool.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: beat
spec:
  replicas: 1
  strategy: {type: Recreate} # two would publish each task twice
  selector:
    matchLabels: {app: beat}
  template:
    metadata:
      labels: {app: beat}
    spec:
      serviceAccountName: shop
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 65532
      containers:
        - name: app
          image: registry.invalid/shop
          command: [celery, --app=shop, beat, --schedule=/tmp/schedule]
          envFrom:
            - secretRef: {name: shop-db}
          volumeMounts:
            - {name: submitter-ca, mountPath: /etc/workpulling/ca, readOnly: true}
            - {name: submitter-token, mountPath: /var/run/secrets/workpulling.dev, readOnly: true}
      volumes:
        - name: submitter-ca
          configMap: {name: workpulling-ca}
        - name: submitter-token
          projected:
            sources:
              - serviceAccountToken: {audience: workpulling.dev, path: token}
---
# Django's development server stands in for your site.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      terminationGracePeriodSeconds: 1 # as process 1, this server ignores SIGTERM
      serviceAccountName: shop
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 65532
      containers:
        - name: app
          image: registry.invalid/shop
          command: [python3, manage.py, runserver, --noreload]
          envFrom:
            - secretRef: {name: shop-db}
          volumeMounts:
            - {name: submitter-ca, mountPath: /etc/workpulling/ca, readOnly: true}
            - {name: submitter-token, mountPath: /var/run/secrets/workpulling.dev, readOnly: true}
            - {name: mail, mountPath: /app/mail}
      volumes:
        - name: submitter-ca
          configMap: {name: workpulling-ca}
        - name: submitter-token
          projected:
            sources:
              - serviceAccountToken: {audience: workpulling.dev, path: token}
        - name: mail
          persistentVolumeClaim: {claimName: mail}
---
# The example writes its mails into files.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: mail
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 1Gi}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: shop
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: submit-shop
rules:
  - {apiGroups: [workpulling.dev], resources: [workpullingflows/jobs], resourceNames: [shop], verbs: [create, get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: submit-shop
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: submit-shop}
subjects:
  - {kind: ServiceAccount, name: shop}
