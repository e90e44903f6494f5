{{/* "yes" if an upgrade names a tag or brings another chart version, while the digest keeps the
running image. This is no error: a template cannot tell a reused digest from an intended one. */}}
{{- define "workpulling.digestKeepsImage" -}}
{{- if and .Release.IsUpgrade .Values.image.digest -}}
{{- $live := lookup "apps/v1" "Deployment" .Release.Namespace (include "workpulling.fullname" .) -}}
{{- $version := dig "metadata" "labels" "app.kubernetes.io/version" "" $live | quote -}}
{{- if or .Values.image.tag (ne $version (include "workpulling.labelValue" .Chart.AppVersion)) -}}
{{- range dig "spec" "template" "spec" "containers" list $live -}}
{{- if hasSuffix $.Values.image.digest .image }}yes{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
