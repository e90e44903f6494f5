# Submits the lines of a ConfigMap to the flow documents every night, as one job each.
# For a single job with a fixed payload, use the flow's spec.schedules instead.
# Set the image to the operator's, then apply it beside flow.yaml:
#
#   kubectl -n workpulling-samples apply -f config/samples/cronjob.yaml
#   workpulling connect documents --cronjob nightly -n workpulling-samples | sh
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
              args: [--batch-id=$(JOB_UID)]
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
