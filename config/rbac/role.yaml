---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: workpulling-operator
rules:
- apiGroups:
  - ""
  resources:
  - nodes
  verbs:
  - list
- apiGroups:
  - apps
  resources:
  - deployments
  verbs:
  - create
  - delete
  - get
  - list
  - patch
  - watch
- apiGroups:
  - authorization.k8s.io
  resources:
  - subjectaccessreviews
  verbs:
  - create
- apiGroups:
  - workpulling.dev
  resources:
  - jobsources
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - workpulling.dev
  resources:
  - jobsources/finalizers
  verbs:
  - update
- apiGroups:
  - workpulling.dev
  resources:
  - jobsources/status
  verbs:
  - patch
- apiGroups:
  - workpulling.dev
  resources:
  - workpullingflows/jobs
  verbs:
  - browse
  - cancel
  - create
  - delete
  - export
  - get
  - import
  - list
  - read
  - read-payload
  - read-result
  - run
  - update
