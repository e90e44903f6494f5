metadata:
  labels:
    workpulling.dev/role: source
    workpulling.dev/source: uploads
  name: uploads-source
  namespace: media
spec:
  replicas: 1
  revisionHistoryLimit: 1
  selector:
    matchLabels:
      workpulling.dev/role: source
      workpulling.dev/source: uploads
  strategy: {}
  template:
    metadata:
      annotations:
        config.alpha.linkerd.io/proxy-enable-native-sidecar: "true"
        config.alpha.linkerd.io/proxy-wait-before-exit-seconds: "0"
        sidecar.istio.io/nativeSidecar: "true"
        workpulling.dev/runtime-revision: 5ffff44465
        workpulling.dev/source-version: "1"
        workpulling.dev/template-hash: 69d95d64b8
      labels:
        workpulling.dev/flow: thumbnails
        workpulling.dev/revision: 579884b4b7
        workpulling.dev/role: source
        workpulling.dev/source: uploads
    spec:
      automountServiceAccountToken: false
      containers:
      - command:
        - /workpulling/source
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
        name: workpulling-source
        ports:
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
        - mountPath: /var/run/secrets/workpulling.dev
          name: workpulling-token
          readOnly: true
        - mountPath: /etc/workpulling/source
          name: workpulling-credentials
          readOnly: true
        - mountPath: /etc/workpulling/source-tls
          name: workpulling-broker-tls
          readOnly: true
      restartPolicy: Always
      serviceAccountName: uploads-source
      volumes:
      - configMap:
          defaultMode: 292
          name: uploads-source
        name: workpulling-config
      - configMap:
          defaultMode: 292
          name: workpulling-ca
        name: workpulling-ca
      - name: workpulling-token
        projected:
          defaultMode: 292
          sources:
          - serviceAccountToken:
              audience: workpulling.dev
              expirationSeconds: 3600
              path: token
      - name: workpulling-credentials
        projected:
          defaultMode: 292
          sources:
          - secret:
              name: broker
              optional: true
          - secret:
              items:
              - key: uri
                path: url
              name: broker
              optional: true
      - name: workpulling-broker-tls
        projected:
          defaultMode: 292
          sources:
          - secret:
              items:
              - key: root.pem
                path: ca.crt
              name: broker-tls
              optional: true
          - secret:
              items:
              - key: tls.crt
                path: tls.crt
              - key: tls.key
                path: tls.key
              name: uploads-tls
              optional: true
status: {}
