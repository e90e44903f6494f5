{{/* "yes" if the release manages the CRD of a file. Takes the root context and the file's path. */}}
{{- define "workpulling.managesCRD" -}}
{{- $mode := (.root.Values.crds).install | default "Auto" -}}
{{- if eq $mode "Enabled" -}}
yes
{{- else if and (eq $mode "Auto") (not .root.Values.watchNamespaces) -}}
{{- $live := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" (include "workpulling.crdName" .path) -}}
{{- /* A CRD that is new in this version goes to whoever manages that of flows. */ -}}
{{- $live = $live | default (lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" "workpullingflows.workpulling.dev") -}}
{{- $release := dig "metadata" "annotations" "meta.helm.sh/release-name" "" $live -}}
{{- $namespace := dig "metadata" "annotations" "meta.helm.sh/release-namespace" "" $live -}}
{{- if or (not $live) (and (eq $release .root.Release.Name) (eq $namespace .root.Release.Namespace)) -}}
yes
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The name of the CRD in the file <group>_<plural>.yaml. */}}
{{- define "workpulling.crdName" -}}
{{- base . | trimSuffix ".yaml" | splitList "_" | reverse | join "." -}}
{{- end -}}

{{/* The names of the CRDs that the release does not manage, each after a space. */}}
{{- define "workpulling.foreignCRDs" -}}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" -}}
{{- if not (include "workpulling.managesCRD" (dict "root" $ "path" $path)) }} {{ include "workpulling.crdName" $path }}{{ end -}}
{{- end -}}
{{- end -}}
