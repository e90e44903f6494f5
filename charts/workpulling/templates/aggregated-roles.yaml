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
{{- if dig "accessRoles" true .Values.rbac }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "workpulling.clusterName" . }}:admin
  labels:
    {{- include "workpulling.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  # An admin needs the verbs of this role for `workpulling connect`. With the verbs themselves, an
  # upgrade would make every admin's account part of the flows' apps.
  - apiGroups: ["rbac.authorization.k8s.io"]
    resources: ["clusterroles"]
    resourceNames: ["workpulling-connect"]
    verbs: ["bind"]
{{- end }}
{{- end }}
