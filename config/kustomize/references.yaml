# Fields that hold the name of another object, so that they follow prefixes, suffixes and hashes.
nameReference:
  - kind: WorkPullingFlow
    group: workpulling.dev
    fieldSpecs:
      - {group: workpulling.dev, kind: WorkerPool, path: spec/flows}
      - {group: workpulling.dev, kind: JobSource, path: spec/flow}
      - {group: rbac.authorization.k8s.io, kind: Role, path: rules/resourceNames}
      - {group: autoscaling, kind: HorizontalPodAutoscaler, path: spec/metrics/external/metric/selector/matchLabels/flow}
      - {group: keda.sh, kind: ScaledObject, path: spec/triggers/metadata/flow}
  - kind: WorkerPool
    group: workpulling.dev
    fieldSpecs:
      - {group: autoscaling, kind: HorizontalPodAutoscaler, path: spec/scaleTargetRef/name}
      - {group: keda.sh, kind: ScaledObject, path: spec/scaleTargetRef/name}
      - {group: autoscaling, kind: HorizontalPodAutoscaler, path: spec/metrics/external/metric/selector/matchLabels/pool}
      - {group: keda.sh, kind: ScaledObject, path: spec/triggers/metadata/pool}
      - {group: policy, kind: PodDisruptionBudget, path: spec/selector/matchLabels/workpulling.dev\/pool}
  - kind: TriggerAuthentication
    group: keda.sh
    fieldSpecs:
      - {group: keda.sh, kind: ScaledObject, path: spec/triggers/authenticationRef/name}
  - kind: ServiceAccount
    version: v1
    fieldSpecs:
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/allowedServiceAccounts}
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/serviceAccountName}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/serviceAccountName}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/serviceAccountName}
  - kind: ConfigMap
    version: v1
    fieldSpecs:
      - {group: workpulling.dev, kind: WorkerPool, path: spec/runtime/env/valueFrom/configMapKeyRef/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/runtime/env/valueFrom/configMapKeyRef/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/runtime/env/valueFrom/configMapKeyRef/name}
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/containers/env/valueFrom/configMapKeyRef/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/containers/env/valueFrom/configMapKeyRef/name}
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/containers/envFrom/configMapRef/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/containers/envFrom/configMapRef/name}
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/initContainers/env/valueFrom/configMapKeyRef/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/initContainers/env/valueFrom/configMapKeyRef/name}
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/initContainers/envFrom/configMapRef/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/initContainers/envFrom/configMapRef/name}
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/volumes/configMap/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/volumes/configMap/name}
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/volumes/projected/sources/configMap/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/volumes/projected/sources/configMap/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/containers/env/valueFrom/configMapKeyRef/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/containers/envFrom/configMapRef/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/initContainers/env/valueFrom/configMapKeyRef/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/initContainers/envFrom/configMapRef/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/volumes/configMap/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/volumes/projected/sources/configMap/name}
  - kind: Secret
    version: v1
    fieldSpecs:
      - {group: workpulling.dev, kind: WorkerPool, path: spec/runtime/env/valueFrom/secretKeyRef/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/runtime/env/valueFrom/secretKeyRef/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/runtime/env/valueFrom/secretKeyRef/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/callback/signingSecretRef/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/queue/postgreSQL/caSecretRef/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/queue/postgreSQL/connectionSecretRef/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/credentialsSecretRef/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/caSecretRef/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/clientCertificateSecretRef/name}
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/containers/env/valueFrom/secretKeyRef/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/containers/env/valueFrom/secretKeyRef/name}
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/containers/envFrom/secretRef/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/containers/envFrom/secretRef/name}
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/initContainers/env/valueFrom/secretKeyRef/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/initContainers/env/valueFrom/secretKeyRef/name}
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/initContainers/envFrom/secretRef/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/initContainers/envFrom/secretRef/name}
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/imagePullSecrets/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/imagePullSecrets/name}
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/volumes/secret/secretName}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/volumes/secret/secretName}
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/volumes/projected/sources/secret/name}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/volumes/projected/sources/secret/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/containers/env/valueFrom/secretKeyRef/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/containers/envFrom/secretRef/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/initContainers/env/valueFrom/secretKeyRef/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/initContainers/envFrom/secretRef/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/imagePullSecrets/name}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/volumes/secret/secretName}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/volumes/projected/sources/secret/name}
  - kind: PersistentVolumeClaim
    version: v1
    fieldSpecs:
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/volumes/persistentVolumeClaim/claimName}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/volumes/persistentVolumeClaim/claimName}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/volumes/persistentVolumeClaim/claimName}
  - kind: PriorityClass
    group: scheduling.k8s.io
    fieldSpecs:
      - {group: workpulling.dev, kind: WorkerPool, path: spec/template/spec/priorityClassName}
      - {group: workpulling.dev, kind: JobSource, path: spec/template/spec/priorityClassName}
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/producer/template/spec/priorityClassName}
  - kind: StorageClass
    group: storage.k8s.io
    fieldSpecs:
      - {group: workpulling.dev, kind: WorkPullingFlow, path: spec/queue/local/storageClassName}
