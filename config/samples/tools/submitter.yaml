# A pod to submit jobs from. It may create jobs of the flow documents and look them up, and presents a token that is good for
# nothing else than Workpulling. Run in it: /app receive < archive.tar, then /app submit, then /app check.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: submitter
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: submit-documents
rules:
  - apiGroups: ["workpulling.dev"]
    resources: ["workpullingflows/jobs"]
    resourceNames: ["documents"]
    verbs: ["create", "get"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: submit-documents
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: submit-documents
subjects:
  - kind: ServiceAccount
    name: submitter
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: submitter
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: submitter
  template:
    metadata:
      labels:
        app: submitter
    spec:
      serviceAccountName: submitter
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 5
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: app
          image: workpulling/sample-app:dev
          args: ["wait"]
          resources:
            requests:
              cpu: 20m
              memory: 32Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: documents
              mountPath: /documents
            - name: ca
              mountPath: /etc/workpulling/ca
              readOnly: true
            - name: token
              mountPath: /var/run/secrets/workpulling.dev
              readOnly: true
      volumes:
        - name: documents
          emptyDir:
            sizeLimit: 4Gi # room for the 60,000 documents of the nightly soak
        - name: ca
          configMap:
            name: workpulling-ca # made by the operator beside the first flow of a namespace
        - name: token
          projected:
            sources:
              - serviceAccountToken:
                  audience: workpulling.dev
                  expirationSeconds: 3600
                  path: token
