{{- if .Values.compactors.dedicated }}
{{- $selector := include "ottla.selector" (list . (dict "app.kubernetes.io/component" "compactor")) }}
apiVersion: v1
kind: Service
metadata: {{- include "ottla.metadata" (list . "-compactor") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- $selector | nindent 4 }}
  ports: {{- include "ottla.nodePorts" . | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "ottla.metadata" (list . "-compactor") | nindent 2 }}
spec:
  replicas: {{ .Values.compactors.replicas }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    {{- include "ottla.nodePod" (dict "root" . "role" .Values.compactors "roles" "compactor" "component" "compactor") | nindent 4 }}
      topologySpreadConstraints:
        {{- include "ottla.spread" (list "topology.kubernetes.io/zone" "ScheduleAnyway" $selector) | nindent 8 }}
{{- end }}
