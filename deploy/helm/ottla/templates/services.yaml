{{- $brokers := include "ottla.selector" (list . (dict "ottla/broker" "true")) }}
{{- $zones := include "ottla.zones" . | fromJsonArray }}
{{- $ports := dict "" "kafka" }}
{{- range $zones }}{{ if .name }}{{ $_ := set $ports .suffix .portName }}{{ end }}{{ end }}
{{- /* A zone's Service leads to that zone's listener on any broker, so it also works while the zone has none. */}}
{{- range $suffix, $port := $ports }}
---
apiVersion: v1
kind: Service
metadata: {{- include "ottla.metadata" (list $ $suffix) | nindent 2 }}
spec:
  {{- include "ottla.preferOwnZone" $ }}
  selector: {{- $brokers | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: {{ $port }}, appProtocol: tcp}
{{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- include "ottla.metadata" (list . "-admin") | nindent 2 }}
spec:
  # A session of the console belongs to one node.
  sessionAffinity: ClientIP
  selector: {{- $brokers | nindent 4 }}
  ports:
    - {name: admin, port: 9094, targetPort: admin, appProtocol: tcp}
{{- range $api, $port := include "ottla.httpPorts" . | fromJson }}
---
apiVersion: v1
kind: Service
metadata: {{- include "ottla.metadata" (list $ (print "-" $api)) | nindent 2 }}
spec:
  {{- include "ottla.preferOwnZone" $ }}
  selector: {{- $brokers | nindent 4 }}
  ports:
    - {name: {{ $api }}, port: {{ $port }}, targetPort: {{ $api }}, appProtocol: {{ ternary "https" "http" $.Values.tls.enabled }}}
{{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- include "ottla.metadata" (list . "-broker") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- $brokers | nindent 4 }}
  ports:
    {{- include "ottla.kafkaPorts" . | nindent 4 }}
    {{- include "ottla.nodePorts" . | nindent 4 }}
{{- /* With TLS they exist in every mode, so that they outlast the brokers that advertise them when the mode changes. */}}
{{- if and (not .Values.singleNode) (or .Values.tls.enabled (eq .Values.brokers.advertise "zoneService")) }}
{{- range $zone := $zones }}
---
apiVersion: v1
kind: Service
metadata: {{- include "ottla.metadata" (list $ (print $zone.suffix "-brokers")) | nindent 2 }}
spec:
  selector: {{- include "ottla.selector" (list $ $zone.selector) | nindent 4 }}
  ports: {{- include "ottla.kafkaPorts" $ | nindent 4 }}
{{- end }}
{{- end }}
{{- $external := .Values.external }}
{{- if ne $external.type "none" }}
{{- range $zone := $zones }}
{{- $annotations := merge (dict) ($zone.externalAnnotations | default dict) $external.annotations }}
{{- if and $external.domain (hasSuffix $external.domain $zone.externalHost) }}
{{- $annotations = merge $annotations (dict "external-dns.alpha.kubernetes.io/hostname" $zone.externalHost) }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- include "ottla.metadata" (list $ (print $zone.suffix "-external")) | nindent 2 }}
  annotations: {{- toYaml $annotations | nindent 4 }}
spec:
  type: {{ $external.type }}
  externalTrafficPolicy: {{ $external.trafficPolicy }}
  {{- if eq $external.type "LoadBalancer" }}
  {{- with $external.loadBalancerClass }}
  loadBalancerClass: {{ quote . }}
  {{- end }}
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- end }}
  selector: {{- include "ottla.selector" (list $ $zone.selector) | nindent 4 }}
  ports:
    - name: kafka
      port: {{ $external.port }}
      targetPort: outside
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ int $zone.externalPort }}
      {{- end }}
{{- end }}
{{- end }}
