{{- if and .Values.rbac.create .Values.rbac.aggregateToDefaultRoles (not .Values.watchNamespaces) }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "workpulling.clusterName" . }}:view
  labels:
    {{- include "workpulling.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: ["workpulling.dev"]
    resources: ["workpullingflows", "workerpools", "workerpools/scale", "workpullingflows/status", "workerpools/status", "jobsources", "jobsources/status"]
    verbs: ["get", "list", "watch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "workpulling.clusterName" . }}:edit
  labels:
    {{- include "workpulling.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - apiGroups: ["workpulling.dev"]
    resources: ["workpullingflows", "workerpools", "jobsources"]
    verbs: ["create", "update", "patch", "delete", "deletecollection"]
  - apiGroups: ["workpulling.dev"]
    resources: ["workerpools/scale"]
    verbs: ["update", "patch"]
  # Submitting jobs is a right of its own, but one that everybody who may edit a flow has anyway.
  # A namespace's admin can bind the roles for apps and submitters only while holding both verbs.
  - apiGroups: ["workpulling.dev"]
    resources: ["workpullingflows/jobs"]
    verbs: ["create", "get"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "workpulling.clusterName" . }}:admin
  labels:
    {{- include "workpulling.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  # An admin can create the Role of `workpulling connect` only while holding its verbs. Editors lack
  # them, so that their accounts do not join a flow's app.
  - apiGroups: ["workpulling.dev"]
    resources: ["workpullingflows/jobs"]
    verbs: ["browse", "share"]
{{- end }}
