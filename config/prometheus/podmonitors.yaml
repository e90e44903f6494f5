# The producers, workers and sources of all namespaces. The chart's podmonitors.yaml has the same endpoints.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: workpulling-producers
spec:
  namespaceSelector:
    any: true
  selector:
    matchLabels:
      workpulling.dev/role: producer
  podMetricsEndpoints:
    - port: wp-metrics
      interval: 30s
      # workpulling_flow_worker_in_flight_jobs names the worker in its own label pod.
      honorLabels: true
      relabelings:
        - {action: replace, targetLabel: job, replacement: workpulling-producer}
        - {action: replace, targetLabel: flow, sourceLabels: [__meta_kubernetes_pod_label_workpulling_dev_flow]}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: workpulling-workers
spec:
  namespaceSelector:
    any: true
  selector:
    matchLabels:
      workpulling.dev/role: worker
  podMetricsEndpoints:
    - port: wp-metrics
      interval: 30s
      # A worker may pull from several flows, so its metrics carry the label flow themselves.
      relabelings:
        - {action: replace, targetLabel: job, replacement: workpulling-worker}
        - {action: replace, targetLabel: pool, sourceLabels: [__meta_kubernetes_pod_label_workpulling_dev_pool]}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: workpulling-sources
spec:
  namespaceSelector:
    any: true
  selector:
    matchLabels:
      workpulling.dev/role: source
  podMetricsEndpoints:
    - port: wp-metrics
      interval: 30s
      relabelings:
        - {action: replace, targetLabel: job, replacement: workpulling-source}
        - {action: replace, targetLabel: source, sourceLabels: [__meta_kubernetes_pod_label_workpulling_dev_source]}
        - {action: replace, targetLabel: flow, sourceLabels: [__meta_kubernetes_pod_label_workpulling_dev_flow]}
