# The flow and pool of flow.yaml for a cluster with GPUs. NOT RUN: the tests only validate this file.
# The claim "models" must hold model.gguf. docs/guides/gpu.md has other places for weights.
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata:
  name: llm
spec:
  redelivery:
    maxAttempts: 5 # few, because a batch ends only when its bad requests have used them
  results:
    retentionSeconds: 259200
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata:
  name: llm
spec:
  flows: [llm]
  concurrency: 8 # the server's --parallel
  flowControlWindow: 16 # few prompts wait at a busy worker
  autoscaling:
    minReplicas: 0
    maxReplicas: 4
  update: {maxSurge: 0, maxUnavailable: 1} # a rollout needs no spare GPU
  handler:
    http:
      path: /v1/chat/completions
      timeoutSeconds: 600
      rejectStatuses: [400, 413]
      delayStatuses: [429, 503]
  template:
    spec:
      automountServiceAccountToken: false
      containers:
        - name: app
          image: registry.invalid/llama.cpp:server-cuda # llama.cpp's server image, with a fixed tag
          command: [/app/llama-server, --model, /models/model.gguf, --host, 127.0.0.1, --port, "8080"]
          args: [--parallel, "8", --ctx-size, "65536", --n-gpu-layers, "999"]
          readinessProbe: # the kubelet's httpGet cannot reach a server on loopback
            exec:
              command: [curl, --fail, --silent, "http://127.0.0.1:8080/health"]
          resources:
            limits: {memory: 16Gi, nvidia.com/gpu: 1}
          volumeMounts:
            - {name: models, mountPath: /models, readOnly: true}
      volumes:
        - name: models
          persistentVolumeClaim: {claimName: models, readOnly: true}
