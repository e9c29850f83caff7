{{- $labels := dict "app.kubernetes.io/component" "metrics" }}
apiVersion: v1
kind: Service
metadata: {{- include "ottla.metadata" (list . "-metrics" $labels) | nindent 2 }}
spec:
  clusterIP: None
  # The metrics of a node that is not ready say why.
  publishNotReadyAddresses: true
  selector: {{- include "ottla.selector" (list . (dict "ottla/node" "true")) | nindent 4 }}
  ports:
    - {name: metrics, port: 9097}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "ottla.metadata" (list . "" .Values.serviceMonitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "ottla.selector" (list . $labels) | nindent 6 }}
  podTargetLabels: [app.kubernetes.io/component, ottla/zone]
  endpoints:
    - {port: metrics, path: /metrics, interval: {{ .Values.serviceMonitor.interval }}}
    {{- if .Values.serviceMonitor.topicsAndGroups }}
    - port: metrics
      path: /metrics/cluster
      interval: {{ .Values.serviceMonitor.interval }}
      # Two targets with the same labels would share the series `up`.
      relabelings: [{action: replace, targetLabel: endpoint, replacement: cluster}]
    {{- end }}
{{- end }}
{{- if (.Values.prometheusRule).enabled }}
{{- $values := .Values.prometheusRule }}
{{- if not .Values.serviceMonitor.enabled }}
{{- fail "prometheusRule.enabled needs serviceMonitor.enabled, whose job the rules select; with another scraper, use deploy/monitoring/alerts.yaml" }}
{{- end }}
{{- $own := printf "namespace=%q, job=\"%s-metrics\"" .Release.Namespace (include "ottla.fullname" .) }}
{{- $file := .Files.Get "files/alerts.yaml" | replace "job=~\".+\"" $own }}
{{- range $values.disabled }}
{{- if not (contains (printf "alert: %s\n" .) $file) }}{{ fail (printf "prometheusRule.disabled: no alert is called %s" .) }}{{ end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "ottla.metadata" (list . "" ($values.labels | default dict)) | nindent 2 }}
spec:
  groups:
    {{- range (fromYaml $file).groups }}
    {{- $rules := list }}
    {{- range .rules }}
    {{- $_ := set .labels "severity" (get $values (print .labels.severity "Severity") | default .labels.severity) }}
    {{- if not (has .alert $values.disabled) }}{{ $rules = append $rules . }}{{ end }}
    {{- end }}
    - name: {{ .name }}
      rules: {{- toYaml $rules | nindent 8 }}
    {{- end }}
{{- end }}
{{- if (.Values.dashboards).enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "ottla.metadata" (list . "-dashboards" (.Values.dashboards.labels | default (dict "grafana_dashboard" "1"))) | nindent 2 }}
data:
  {{- range $path, $_ := .Files.Glob "files/dashboards/*.json" }}
  ottla-{{ base $path }}: {{ $.Files.Get $path | fromJson | toJson | quote }}
  {{- end }}
{{- end }}
