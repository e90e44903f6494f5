metadata:
  annotations:
    workpulling.dev/revision: 5859f96865
    workpulling.dev/runtime-revision: 5ffff44465
    workpulling.dev/template-hash: 76f6b9b679
  labels:
    workpulling.dev/flow: thumbnails
    workpulling.dev/role: producer
  name: thumbnails-producer
  namespace: media
  ownerReferences:
  - apiVersion: workpulling.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: WorkPullingFlow
    name: thumbnails
    uid: 7a0b6f0e-6d2c-4a57-9a55-000000000002
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 1
  selector:
    matchLabels:
      workpulling.dev/flow: thumbnails
      workpulling.dev/role: producer
  serviceName: thumbnails-producer
  template:
    metadata:
      annotations:
        config.alpha.linkerd.io/proxy-enable-native-sidecar: "true"
        config.alpha.linkerd.io/proxy-wait-before-exit-seconds: "0"
        sidecar.istio.io/nativeSidecar: "true"
        workpulling.dev/runtime-revision: 5ffff44465
      labels:
        workpulling.dev/flow: thumbnails
        workpulling.dev/revision: 5859f96865
        workpulling.dev/role: producer
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - producer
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
        image: workpulling/runtime:v0.1.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: 9440
            scheme: HTTP
          periodSeconds: 10
          successThreshold: 1
          timeoutSeconds: 2
        name: workpulling-gateway
        ports:
        - containerPort: 9443
          name: wp-transport
          protocol: TCP
        - containerPort: 9444
          name: wp-intake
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
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          seccompProfile:
            type: RuntimeDefault
        startupProbe:
          failureThreshold: 120
          httpGet:
            path: /startupz
            port: 9440
            scheme: HTTP
          periodSeconds: 1
          successThreshold: 1
          timeoutSeconds: 2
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
        - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          name: workpulling-api-access
          readOnly: true
        - mountPath: /var/lib/workpulling
          name: workpulling-state
      restartPolicy: Always
      serviceAccountName: thumbnails-producer
      terminationGracePeriodSeconds: 30
      volumes:
      - configMap:
          defaultMode: 292
          name: thumbnails-producer
        name: workpulling-config
      - configMap:
          defaultMode: 292
          name: workpulling-ca
        name: workpulling-ca
      - name: workpulling-tls
        secret:
          defaultMode: 292
          items:
          - key: thumbnails-producer.crt
            path: tls.crt
          - key: thumbnails-producer.key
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
        name: workpulling-state
  updateStrategy:
    type: RollingUpdate
status:
  availableReplicas: 0
  replicas: 0
