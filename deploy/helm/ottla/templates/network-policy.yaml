{{- if .Values.networkPolicy.enabled }}
{{- $policy := .Values.networkPolicy }}
{{- $nodes := include "ottla.selector" (list . (dict "ottla/node" "true")) | fromYaml }}
{{- $release := list (dict "podSelector" (dict "matchLabels" (include "ottla.selector" (list . dict) | fromYaml))) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "ottla.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- toYaml $nodes | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9093}]
      from: {{- list (dict "podSelector" (dict "matchLabels" $nodes)) | toYaml | nindent 8 }}
    - ports: [{port: 9094}]
      from: {{- concat $release $policy.operators | toYaml | nindent 8 }}
    - ports: [{port: 9097}]
      from: {{- concat $release $policy.monitoring | toYaml | nindent 8 }}
    - ports: [{port: 9092}, {port: 9100, endPort: 9115}{{ range include "ottla.httpPorts" . | fromJson }}, {port: {{ . }}}{{ end }}]
      from: {{- concat $release $policy.clients | toYaml | nindent 8 }}
    {{- if ne .Values.external.type "none" }}
    - ports: [{port: 9096}]
    {{- end }}
{{- end }}
