{{- if and .Values.rbac.create (dig "accessRoles" true .Values.rbac) (not .Values.watchNamespaces) }}
{{- /* files/access is config/access. The roles of people keep their names, because the CLI's messages name them. */ -}}
{{- $labels := printf "\nmetadata:\n  labels:\n%s\n" (include "workpulling.labels" . | indent 4) -}}
{{ .Files.Get "files/access/roles.yaml" | replace "\nmetadata:\n" $labels }}
---
{{ .Files.Get "files/access/forwarder.yaml"
  | replace "namespace: workpulling-system" (printf "namespace: %s" .Release.Namespace)
  | replace "name: workpulling-operator\n" (printf "name: %s\n" (include "workpulling.serviceAccount" .))
  | replace "workpulling-forwarder" (printf "%s:forwarder" (include "workpulling.clusterName" .))
  | replace "\nmetadata:\n" $labels }}
---
{{ .Files.Get "files/access/token_policy.yaml"
  | replace "workpulling-role-tokens" (printf "%s.%s.role-tokens" .Release.Namespace (include "workpulling.fullname" .))
  | replace "\nmetadata:\n" $labels }}
{{- end }}
