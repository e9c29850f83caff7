apiVersion: v1
kind: ConfigMap
metadata: {{- include "ottla.metadata" (list . "") | nindent 2 }}
data: {{- include "ottla.variables" (list . false) | nindent 2 }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "ottla.metadata" (list . "-broker") | nindent 2 }}
data: {{- include "ottla.variables" (list . true) | nindent 2 }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "ottla.metadata" (list . "-restore") | nindent 2 }}
data:
  enabled: {{ quote .Values.restore.enabled }}
