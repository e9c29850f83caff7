{{/* The release as it runs. `lookup` finds nothing when the chart is only rendered, as by Argo CD or `helm template`. */}}

{{/* Not empty when the chart is only rendered. A cluster answers a listing even when it has no items. */}}
{{- define "ottla.isOnlyRendered" -}}
{{- if not (or (lookup "v1" "ConfigMap" .Release.Namespace (include "ottla.fullname" .)) (lookup "v1" "ConfigMap" .Release.Namespace "")) -}}
true
{{- end -}}
{{- end }}

{{/* A variable of the running brokers, or nothing: (list $ NAME). */}}
{{- define "ottla.runningVariable" -}}
{{- $root := first . -}}
{{ lookup "v1" "ConfigMap" $root.Release.Namespace (print (include "ottla.fullname" $root) "-broker") | dig "data" (last .) "" }}
{{- end }}

{{/*
The `replicas` that an autoscaled Deployment must keep in its manifest, or nothing: (list $ NAME).
Kubernetes resets the field to 1 when an upgrade removes it. With server-side apply, that danger ends when the
autoscaler has taken the field over.
*/}}
{{- define "ottla.keptReplicas" -}}
{{- $namespace := (first .).Release.Namespace -}}
{{- with lookup "apps/v1" "Deployment" $namespace (index . 1) -}}
{{- $isInManifest := or (dig "metadata" "annotations" "ottla/replicas" "" .) (not (lookup "autoscaling/v2" "HorizontalPodAutoscaler" $namespace .metadata.name)) -}}
{{- $isTakenOver := false -}}
{{- range .metadata.managedFields -}}
{{- if and (eq .operation "Apply") (hasPrefix "helm" .manager) -}}
{{- $isTakenOver = not (hasKey (dig "fieldsV1" "f:spec" dict .) "f:replicas") -}}
{{- end -}}
{{- end -}}
{{- /* An autoscaler ignores a Deployment with 0 replicas, so the reset is needed then. */ -}}
{{- if and $isInManifest (not $isTakenOver) .spec.replicas }}{{ int .spec.replicas }}{{ end -}}
{{- end -}}
{{- end }}
