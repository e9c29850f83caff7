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
{{- end }}
