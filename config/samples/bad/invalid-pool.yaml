# A producer that is forgotten while it resends, pods that end by themselves, a port of the sidecar.
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata:
  name: bad-invalid
  namespace: workpulling-samples
spec:
  flows: [documents]
  dedup: {producerIdleSeconds: 1}
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: app
          image: workpulling/sample-app:dev
          ports:
            - containerPort: 9443
