metadata:
  annotations:
    config.alpha.linkerd.io/proxy-enable-native-sidecar: "true"
    config.alpha.linkerd.io/proxy-wait-before-exit-seconds: "0"
    note: kept
    sidecar.istio.io/nativeSidecar: "true"
    traffic.sidecar.istio.io/excludeInboundPorts: "9443"
    workpulling.dev/flows: thumbnails
    workpulling.dev/runtime-revision: 5ffff44465
  labels:
    team: images
    workpulling.dev/flow: thumbnails
    workpulling.dev/flow.thumbnails: "true"
    workpulling.dev/pool: resize
    workpulling.dev/pool-uid: 7a0b6f0e-6d2c-4a57-9a55-000000000001
    workpulling.dev/revision: 6cc65dbc48
    workpulling.dev/role: worker
  name: resize-x7k2p
  namespace: media
  ownerReferences:
  - apiVersion: workpulling.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: WorkerPool
    name: resize
    uid: 7a0b6f0e-6d2c-4a57-9a55-000000000001
spec:
  containers:
  - env:
    - name: WORKPULLING_SOCKET
      value: /var/run/workpulling/worker.sock
    image: example.com/resize:1
    lifecycle:
      preStop:
        exec:
          command:
          - /opt/workpulling/bin/prestop
          - -drain-timeout=120
    name: app
    resources: {}
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
      runAsGroup: 65532
      runAsNonRoot: true
      runAsUser: 65532
      seccompProfile:
        type: RuntimeDefault
    volumeMounts:
    - mountPath: /opt/workpulling/bin
      name: workpulling-bin
      readOnly: true
    - mountPath: /var/run/workpulling
      name: workpulling-run
  initContainers:
  - args:
    - worker
    command:
    - /workpulling/sidecar
    env:
    - name: POD_NAME
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.name
    - name: POD_UID
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.uid
    - name: POD_NAMESPACE
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.namespace
    - name: POD_IP
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: status.podIP
    - name: NODE_NAME
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: spec.nodeName
    - name: WORKPULLING_STARTUP_SOCKET
      value: /var/run/workpulling/drain.sock
    image: workpulling/runtime:v0.1.0
    imagePullPolicy: IfNotPresent
    lifecycle:
      postStart:
        exec:
          command:
          - /workpulling/sidecar
          - install-prestop
          - /opt/workpulling/bin
    livenessProbe:
      failureThreshold: 6
      httpGet:
        path: /healthz
        port: 9440
        scheme: HTTP
      periodSeconds: 10
      successThreshold: 1
      timeoutSeconds: 2
    name: workpulling-sidecar
    ports:
    - containerPort: 9443
      name: wp-transport
      protocol: TCP
    - containerPort: 9440
      name: wp-health
      protocol: TCP
    - containerPort: 9441
      name: wp-metrics
      protocol: TCP
    readinessProbe:
      failureThreshold: 2
      httpGet:
        path: /readyz
        port: 9440
        scheme: HTTP
      periodSeconds: 2
      successThreshold: 1
      timeoutSeconds: 2
    resources:
      limits:
        memory: 512Mi
      requests:
        cpu: 50m
        memory: 64Mi
    restartPolicy: Always
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
      runAsNonRoot: true
      seccompProfile:
        type: RuntimeDefault
    volumeMounts:
    - mountPath: /etc/workpulling/config
      name: workpulling-config
      readOnly: true
    - mountPath: /etc/workpulling/ca
      name: workpulling-ca
      readOnly: true
    - mountPath: /etc/workpulling/tls
      name: workpulling-tls
      readOnly: true
    - mountPath: /var/run/secrets/workpulling.dev
      name: workpulling-token
      readOnly: true
    - mountPath: /var/run/workpulling
      name: workpulling-run
    - mountPath: /var/lib/workpulling-worker
      name: workpulling-state
    - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
      name: workpulling-api-access
      readOnly: true
    - mountPath: /opt/workpulling/bin
      name: workpulling-bin
  restartPolicy: Always
  serviceAccountName: resizer
  terminationGracePeriodSeconds: 150
  topologySpreadConstraints:
  - labelSelector:
      matchLabels:
        workpulling.dev/pool-uid: 7a0b6f0e-6d2c-4a57-9a55-000000000001
    matchLabelKeys:
    - workpulling.dev/revision
    maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
  - labelSelector:
      matchLabels:
        workpulling.dev/pool-uid: 7a0b6f0e-6d2c-4a57-9a55-000000000001
    matchLabelKeys:
    - workpulling.dev/revision
    maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
  volumes:
  - configMap:
      defaultMode: 292
      name: resize-worker.thumbnails
    name: workpulling-config
  - configMap:
      defaultMode: 292
      name: workpulling-ca
    name: workpulling-ca
  - name: workpulling-tls
    secret:
      defaultMode: 292
      items:
      - key: resize-worker.crt
        path: tls.crt
      - key: resize-worker.key
        path: tls.key
      secretName: workpulling-tls
  - name: workpulling-token
    projected:
      defaultMode: 292
      sources:
      - serviceAccountToken:
          audience: workpulling.dev
          expirationSeconds: 3600
          path: token
  - emptyDir: {}
    name: workpulling-run
  - name: workpulling-api-access
    projected:
      defaultMode: 292
      sources:
      - serviceAccountToken:
          expirationSeconds: 3600
          path: token
      - configMap:
          items:
          - key: ca.crt
            path: ca.crt
          name: kube-root-ca.crt
      - downwardAPI:
          items:
          - fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
            path: namespace
  - emptyDir: {}
    name: workpulling-bin
  - emptyDir:
      sizeLimit: 32Mi
    name: workpulling-state
status: {}
