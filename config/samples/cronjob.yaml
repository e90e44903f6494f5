# Submits the lines of a ConfigMap to the flow documents every night, as one job each.
# Set the image to the operator's, then apply it beside flow.yaml:
#
#   kubectl -n workpulling-samples apply -f config/samples/cronjob.yaml
#   kubectl -n workpulling-samples create job now --from=cronjob/nightly
apiVersion: batch/v1
kind: CronJob
metadata:
  name: nightly
spec:
  schedule: "0 2 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # Keep this below the flow's deduplicationWindowSeconds, so that a retry finds the earlier ids.
      activeDeadlineSeconds: 540
      backoffLimit: 4
      template:
        spec:
          serviceAccountName: nightly
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: submit
              image: workpulling/workpulling:dev
              command: [/workpulling/workpulling, submit, documents, --lines, /jobs/jobs.txt]
              # A retried pod has the same Job and adds nothing twice. The next run has another.
              args: [--batch-id=$(JOB_UID), --service-account=nightly]
              env:
                - name: JOB_UID
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.labels['batch.kubernetes.io/controller-uid']
              volumeMounts:
                - name: jobs
                  mountPath: /jobs
              resources:
                requests:
                  cpu: 50m
                  memory: 64Mi
                limits:
                  memory: 128Mi
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: ["ALL"]
          volumes:
            - name: jobs
              configMap:
                name: nightly
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: nightly
data:
  jobs.txt: |
    the sales report
    the stock report
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: nightly
---
# The least that submitting to one flow needs. The ClusterRole workpulling-submitter covers every
# flow of the namespace instead; with it, leave out --service-account.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: nightly
rules:
  - apiGroups: ["workpulling.dev"]
    resources: ["workpullingflows/jobs"]
    resourceNames: ["documents"]
    verbs: ["create"] # --wait also needs get
  - apiGroups: ["workpulling.dev"]
    resources: ["workpullingflows"]
    resourceNames: ["documents"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["workpulling-ca"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["serviceaccounts/token"]
    resourceNames: ["nightly"]
    verbs: ["create"]
  - apiGroups: [""]
    resources: ["pods/portforward"]
    resourceNames: ["documents-producer-0"] # list every replica of the producer
    verbs: ["get", "create"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: nightly
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: nightly
subjects:
  - kind: ServiceAccount
    name: nightly
