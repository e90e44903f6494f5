# The roles of people and apps. Grant one in a namespace with:
#
#   kubectl create rolebinding NAME -n NAMESPACE --clusterrole=workpulling-viewer --user=USER
#
# A producer accepts the tokens of the accounts of the same names, which the operator keeps beside
# flows. Impersonating an account is the way to its port-forwards, which are limited to producer pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: workpulling-viewer
rules:
  - apiGroups: ["workpulling.dev"]
    resources: ["workpullingflows", "workerpools", "jobsources"]
    verbs: ["get", "list", "watch"]
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["workpulling-ca"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["serviceaccounts/token"]
    resourceNames: ["workpulling-viewer"]
    verbs: ["create"]
  - apiGroups: [""]
    resources: ["serviceaccounts"]
    resourceNames: ["workpulling-viewer"]
    verbs: ["impersonate"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: workpulling-submitter
rules:
  # For an app that is bound to this role. The account's token already gives these rights.
  - apiGroups: ["workpulling.dev"]
    resources: ["workpullingflows/jobs"]
    verbs: ["create", "get"]
  - apiGroups: ["workpulling.dev"]
    resources: ["workpullingflows", "workerpools", "jobsources"]
    verbs: ["get", "list", "watch"]
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["workpulling-ca"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["serviceaccounts/token"]
    resourceNames: ["workpulling-viewer", "workpulling-submitter"]
    verbs: ["create"]
  - apiGroups: [""]
    resources: ["serviceaccounts"]
    resourceNames: ["workpulling-viewer"]
    verbs: ["impersonate"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: workpulling-admin
rules:
  # For an app that is bound to this role. The account's token already gives these rights.
  - apiGroups: ["workpulling.dev"]
    resources: ["workpullingflows/jobs"]
    verbs: ["create", "get"]
  - apiGroups: ["workpulling.dev"]
    resources: ["workpullingflows", "workerpools", "jobsources"]
    verbs: ["get", "list", "watch"]
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["workpulling-ca"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["serviceaccounts/token"]
    resourceNames: ["workpulling-viewer", "workpulling-submitter", "workpulling-admin"]
    verbs: ["create"]
  - apiGroups: [""]
    resources: ["serviceaccounts"]
    resourceNames: ["workpulling-viewer", "workpulling-admin"]
    verbs: ["impersonate"]
  # Suspending, setting images, rolling back and reading logs. Whoever can change a pool can run any
  # pod in its namespace.
  - apiGroups: ["workpulling.dev"]
    resources: ["workpullingflows", "workerpools", "workerpools/scale"]
    verbs: ["get", "patch", "update"]
  - apiGroups: ["apps"]
    resources: ["controllerrevisions"]
    verbs: ["get", "list", "watch"]
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["get", "list", "watch"]
  - apiGroups: [""]
    resources: ["pods/log"]
    verbs: ["get"]
---
# For the ServiceAccount of an app, which presents its own token. It covers every flow of the
# namespace; `workpulling connect` grants a single flow.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: workpulling-app
rules:
  - apiGroups: ["workpulling.dev"]
    resources: ["workpullingflows/jobs"]
    verbs: ["create", "get"]
---
# Kubernetes lets only the holders of verbs put them into a Role. The script of `workpulling connect`
# therefore binds this role to a namespace's admin while it creates an app's Role.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: workpulling-connect
rules:
  - apiGroups: ["workpulling.dev"]
    resources: ["workpullingflows/jobs"]
    verbs: ["browse", "share"]
