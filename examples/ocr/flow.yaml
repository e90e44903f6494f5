# OCR of scanned PDFs: a job is the name of a file in a shared directory. README.md walks through it.
#
#   workpulling run -f flow.yaml
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata:
  name: ocr
spec:
  redelivery:
    maxAttempts: 5 # few, because a batch ends only when its bad documents have used them
  results:
    retentionSeconds: 86400
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata:
  name: ocr
spec:
  flows: [ocr]
  autoscaling:
    minReplicas: 0
    maxReplicas: 4
  flowControlWindow: 1 # no document waits at a busy worker
  template:
    spec:
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 65532
      containers:
        - name: app
          image: workpulling/ocr:dev
          command: [python3, worker.py]
          env:
            - {name: OMP_THREAD_LIMIT, value: "1"} # Tesseract's threads would compete with other workers
          resources:
            requests: {cpu: 250m, memory: 256Mi}
          volumeMounts:
            - {name: documents, mountPath: /app/documents}
      volumes:
        - name: documents
          persistentVolumeClaim: {claimName: documents}
