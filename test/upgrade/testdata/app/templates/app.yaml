{{- range .Values.pools }}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: {{ . }}, namespace: default}
spec:
  flows: [idle]
  replicas: 2
  autoscaling: {maxReplicas: {{ $.Values.maxReplicas | default 3 }}}
  template:
    spec:
      containers:
        - {name: app, image: app.invalid/app, imagePullPolicy: Never}
{{- end }}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: idle, namespace: default}
spec: {}
