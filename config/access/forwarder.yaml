# The operator forwards no port. It holds this right because it can grant only what it holds.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: workpulling-forwarder
rules:
  - apiGroups: [""]
    resources: ["pods/portforward"]
    verbs: ["get", "create"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: workpulling-forwarder
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: workpulling-forwarder
subjects:
  - kind: ServiceAccount
    name: workpulling-operator
    namespace: workpulling-system
