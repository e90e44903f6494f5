# An LLM batch on an unmodified llama-server. README.md walks through it.
#
#   workpulling run -f flow.yaml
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
  concurrency: 2 # the server's --parallel
  handler:
    http:
      path: /v1/chat/completions
      timeoutSeconds: 600
      rejectStatuses: [400, 413]
      delayStatuses: [429, 503]
  template:
    spec:
      containers:
        - name: app
          image: registry.invalid/llama-server
          command: [llama-server, --model, model.gguf, --host, 127.0.0.1, --port, $(PORT)]
          args: [--parallel, "2", --ctx-size, "512", --threads, "1"]
          readinessProbe:
            httpGet: {path: /health, port: 8080}
            periodSeconds: 1
