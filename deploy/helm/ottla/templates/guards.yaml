{{- /*
Without `lookup`, checks.yaml cannot compare the values with the running release. The API server then does: it refuses
to change an immutable ConfigMap, or to make it mutable again. Argo CD applies these first, and stops at a refusal.
*/ -}}
{{- if include "ottla.isOnlyRendered" . }}
{{- $guards := dict }}
{{- if not .Values.allowProtocolChange }}
{{- $_ := set $guards "-guard-protocol" (dict "immutable" true "data" (dict "protocol" (include "ottla.protocol" .))) }}
{{- end }}
{{- if not (or .Values.singleNode .Values.controllers.allowShrink) }}
{{- range $count := list 3 5 }}
{{- $_ := set $guards (printf "-guard-%d-controllers" $count) (dict "immutable" (ge (int $.Values.controllers.replicas) $count)) }}
{{- end }}
{{- end }}
{{- range $suffix, $fields := $guards }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "ottla.metadata" (list $ $suffix (dict "app.kubernetes.io/component" "guard")) | nindent 2 }}
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
{{ toYaml $fields }}
{{- end }}
{{- end }}
