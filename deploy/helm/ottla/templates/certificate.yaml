{{- if and .Values.tls.certManager.enabled (not .Values.tls.existingSecret) }}
{{- $name := include "ottla.fullname" . }}
{{- $issuer := .Values.tls.certManager.issuerRef }}
{{- if not $issuer }}
{{- $issuer = dict "name" (print $name "-ca") "kind" "Issuer" }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {{- include "ottla.metadata" (list . "-self-signed") | nindent 2 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "ottla.metadata" (list . "-ca") | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $name }} CA
  secretName: {{ $name }}-ca
  duration: 87600h
  # Clients keep trusting a renewed certificate with the same key.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {name: {{ $name }}-self-signed, kind: Issuer}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {{- include "ottla.metadata" (list . "-ca") | nindent 2 }}
spec:
  ca: {secretName: {{ $name }}-ca}
{{- end }}
{{- $names := list "localhost" (print "*." (include "ottla.controllerDomain" .)) }}
{{- $addresses := list }}
{{- /* It has the names of `podName` and of `zoneService`: during a change of the mode, brokers advertise both. */}}
{{- $names = append $names (print "*." (include "ottla.brokerDomain" . | default (include "ottla.podDomain" .))) }}
{{- $services := list $name (print $name "-admin") }}
{{- range $api, $_ := include "ottla.httpPorts" . | fromJson }}{{ $services = append $services (print $name "-" $api) }}{{ end }}
{{- range include "ottla.zones" . | fromJsonArray }}
{{- $services = append $services (print $name .suffix) }}
{{- if not $.Values.singleNode }}{{ $names = append $names .brokersHost }}{{ end }}
{{- if ne $.Values.external.type "none" }}
{{- if regexMatch "^[0-9.]+$" .externalHost }}
{{- $addresses = append $addresses .externalHost }}
{{- else }}
{{- $names = append $names .externalHost }}
{{- end }}
{{- end }}
{{- end }}
{{- range $service := uniq $services }}
{{- range list "" (print "." $.Release.Namespace) (printf ".%s.svc" $.Release.Namespace) (print "." (include "ottla.serviceDomain" $)) }}
{{- $names = append $names (print $service .) }}
{{- end }}
{{- end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "ottla.metadata" (list . "") | nindent 2 }}
spec:
  commonName: {{ $name }}
  secretName: {{ include "ottla.tlsSecret" . }}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  usages: [digital signature, server auth]
  issuerRef: {{ toJson $issuer }}
  dnsNames: {{- concat $names .Values.tls.certManager.extraDnsNames | uniq | toYaml | nindent 4 }}
  {{- with $addresses }}
  ipAddresses: {{ uniq . | toJson }}
  {{- end }}
{{- end }}
{{- with .Values.external.issuerRef }}
{{- $names := list }}
{{- $addresses := list }}
{{- range include "ottla.zones" $ | fromJsonArray }}
{{- if regexMatch "^[0-9.]+$" .externalHost }}
{{- $addresses = append $addresses .externalHost }}
{{- else }}
{{- $names = append $names .externalHost }}
{{- end }}
{{- end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "ottla.metadata" (list $ "-external") | nindent 2 }}
spec:
  secretName: {{ include "ottla.outsideTlsSecret" $ }}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  usages: [digital signature, server auth]
  issuerRef: {{ toJson . }}
  {{- with $names }}
  dnsNames: {{ uniq . | toJson }}
  {{- end }}
  {{- with $addresses }}
  ipAddresses: {{ uniq . | toJson }}
  {{- end }}
{{- end }}
