{{/* A text of at most `max` characters. A longer one keeps its beginning and gets a hash. */}}
{{- define "ottla.shortened" -}}
{{- if gt (len .text) .max -}}
{{ trunc (int (sub .max 7)) .text | trimAll "-" }}-{{ sha256sum .text | trunc 6 }}
{{- else -}}
{{ .text }}
{{- end -}}
{{- end }}

{{/* The prefix of all names. With a zone and a suffix it stays within the 63 characters of a Service's name. */}}
{{- define "ottla.fullname" -}}
{{- $chart := .Values.nameOverride | default .Chart.Name -}}
{{- $name := ternary .Release.Name (printf "%s-%s" .Release.Name $chart) (contains $chart .Release.Name) -}}
{{- $name = .Values.fullnameOverride | default $name | lower | replace "." "-" | replace "_" "-" -}}
{{- $name = ternary $name (print "x" $name) (regexMatch "^[a-z]" $name) -}}
{{ include "ottla.shortened" (dict "text" $name "max" 32) }}
{{- end }}

{{/* The DNS domain of the release's Services. */}}
{{- define "ottla.serviceDomain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The domain of the controllers' pods. */}}
{{- define "ottla.controllerDomain" -}}
{{ include "ottla.fullname" . }}-controller.{{ include "ottla.serviceDomain" . }}
{{- end }}

{{/* The domain of the DNS records for pods' addresses, which not every cluster has. */}}
{{- define "ottla.podDomain" -}}
{{ .Release.Namespace }}.pod.{{ .Values.clusterDomain }}
{{- end }}

{{/*
`brokers.advertise`, with `auto` resolved. A release that runs with pod names, or has settings for them, keeps them: its
certificate may lack the zones' Services.
*/}}
{{- define "ottla.advertise" -}}
{{- $mode := .Values.brokers.advertise -}}
{{- $kafka := .Values.settings.kafka | default dict -}}
{{- if and .Values.singleNode (has $mode (list "auto" "zoneService")) -}}
{{ ternary "podName" "podIP" .Values.tls.enabled }}
{{- else if ne $mode "auto" -}}
{{ $mode }}
{{- else if not .Values.tls.enabled -}}
podIP
{{- else if or $kafka.advertise_domain $kafka.fallback_addresses (include "ottla.runningVariable" (list . "OTTLA__KAFKA__ADVERTISE_DOMAIN")) -}}
podName
{{- else -}}
zoneService
{{- end -}}
{{- end }}

{{/* The domain in which brokers advertise their IP addresses; empty when they advertise something else. */}}
{{- define "ottla.brokerDomain" -}}
{{- $mode := include "ottla.advertise" . -}}
{{- if eq $mode "serviceName" -}}
{{ include "ottla.fullname" . }}-broker.{{ include "ottla.serviceDomain" . }}
{{- else if eq $mode "podName" -}}
{{ include "ottla.podDomain" . }}
{{- end -}}
{{- end }}

{{- define "ottla.serviceAccountName" -}}
{{ .Values.serviceAccount.name | default (ternary (include "ottla.fullname" .) "default" .Values.serviceAccount.create) }}
{{- end }}

{{- define "ottla.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (print (include "ottla.fullname" .) "-tls") }}
{{- end }}

{{/* The Secret with the certificate of the listener OUTSIDE; empty when it has that of the other ports. */}}
{{- define "ottla.outsideTlsSecret" -}}
{{- if or .Values.external.tlsSecret .Values.external.issuerRef -}}
{{ .Values.external.tlsSecret | default (print (include "ottla.fullname" .) "-external-tls") }}
{{- end -}}
{{- end }}

{{/* The Secret with the bootstrap user's password; empty when no port asks for one. */}}
{{- define "ottla.passwordSecret" -}}
{{- if or .Values.tls.enabled .Values.auth.enabled -}}
{{ .Values.auth.existingSecret | default (print (include "ottla.fullname" .) "-bootstrap-user") }}
{{- end -}}
{{- end }}

{{/* The protocol of all Kafka listeners. */}}
{{- define "ottla.protocol" -}}
{{ ternary "SASL_" "" .Values.auth.enabled }}{{ ternary "SSL" "PLAINTEXT" .Values.tls.enabled }}
{{- end }}

{{/* The labels that select pods: (list $ MORE). They never change. */}}
{{- define "ottla.selector" -}}
{{- $root := first . -}}
{{- $own := dict "app.kubernetes.io/name" ($root.Values.nameOverride | default $root.Chart.Name) "app.kubernetes.io/instance" $root.Release.Name -}}
{{ merge $own (last .) | toYaml }}
{{- end }}

{{/* All labels of a pod: (list $ MORE). They lack the chart's version, which alone restarts nothing. */}}
{{- define "ottla.podLabels" -}}
{{ merge (include "ottla.selector" . | fromYaml) (first .).Values.commonLabels | toYaml }}
{{- end }}

{{/* The name, namespace and labels of a resource: (list $ SUFFIX) or (list $ SUFFIX LABELS). */}}
{{- define "ottla.metadata" -}}
{{- $root := first . -}}
{{- $more := dict "app.kubernetes.io/version" $root.Chart.AppVersion "app.kubernetes.io/managed-by" $root.Release.Service -}}
{{- $_ := set $more "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_") -}}
{{- range slice . 2 }}{{ $more = merge $more . }}{{ end -}}
name: {{ print (include "ottla.fullname" $root) (index . 1) | quote }}
namespace: {{ quote $root.Release.Namespace }}
labels: {{- include "ottla.podLabels" (list $root $more) | nindent 2 }}
{{- end }}

{{/*
The groups of brokers as a JSON list: one for each zone, or one without a name. Each has its entry of `zones`, and:
  suffix                    ends the names of its resources
  selector                  selects its pods
  listener, port, portName  the listener, on all brokers, whose clients are in this zone
  brokersHost               the Service that leads only to its brokers, for `zoneService`
  externalHost, externalPort
*/}}
{{- define "ottla.zones" -}}
{{- $zones := list -}}
{{- $external := .Values.external -}}
{{- range $index, $entry := .Values.zones | default (list "") -}}
{{- $zone := dict "name" $entry -}}
{{- if kindIs "map" $entry }}{{ $zone = deepCopy $entry }}{{ end -}}
{{- $slug := include "ottla.shortened" (dict "text" (regexReplaceAll "[_.]" (lower $zone.name) "-") "max" 21) -}}
{{- $_ := set $zone "suffix" (ternary "" (print "-" $slug) (empty $slug)) -}}
{{- $_ = set $zone "selector" (dict "ottla/broker" "true" "ottla/zone" $zone.name) -}}
{{- $_ = set $zone "listener" (print "ZONE_" (upper $slug | replace "-" "_")) -}}
{{- $_ = set $zone "port" (add 9100 $index) -}}
{{- $_ = set $zone "portName" (print "zone-" (sha256sum $zone.name | trunc 8)) -}}
{{- $_ = set $zone "brokersHost" (printf "%s%s-brokers.%s" (include "ottla.fullname" $) $zone.suffix (include "ottla.serviceDomain" $)) -}}
{{- $generated := ternary "" (printf "%s%s.%s" (include "ottla.fullname" $) $zone.suffix $external.domain) (empty $external.domain) -}}
{{- $_ = set $zone "externalHost" ($zone.externalHost | default (ternary $external.host "" (empty $slug)) | default $generated) -}}
{{- $nodePort := $zone.nodePort | default (add $external.nodePort $index) -}}
{{- $_ = set $zone "externalPort" (ternary $nodePort $external.port (eq $external.type "NodePort")) -}}
{{- $zones = append $zones $zone -}}
{{- end -}}
{{ toJson $zones }}
{{- end }}

{{/* The line of a Service's spec that keeps its clients in their zone. */}}
{{- define "ottla.preferOwnZone" }}
  {{- if semverCompare ">=1.31-0" .Capabilities.KubeVersion.Version }}
  trafficDistribution: {{ ternary "PreferSameZone" "PreferClose" (semverCompare ">=1.34-0" .Capabilities.KubeVersion.Version) }}
  {{- end }}
{{- end }}

{{/* The ports of the brokers' listeners for clients inside the cluster, as items of a Service's `ports`. */}}
{{- define "ottla.kafkaPorts" -}}
- {name: kafka, port: 9092, appProtocol: tcp}
{{- range include "ottla.zones" . | fromJsonArray }}
{{- if .name }}
- {name: {{ .portName }}, port: {{ int .port }}, appProtocol: tcp}
{{- end }}
{{- end }}
{{- end }}

{{/* The ports by which nodes reach each other, likewise. A strict service mesh blocks a port that no Service lists. */}}
{{- define "ottla.nodePorts" -}}
- {name: rpc, port: 9093, appProtocol: tcp}
- {name: admin, port: 9094, appProtocol: tcp}
{{- end }}

{{/* Not empty when the controllers must be in three zones. */}}
{{- define "ottla.needsThreeZones" -}}
{{- $labelled := list -}}
{{- range include "ottla.zones" . | fromJsonArray -}}
{{- $label := ternary .name (get (.nodeSelector | default dict) "topology.kubernetes.io/zone") (empty .nodeSelector) -}}
{{- $labelled = append $labelled $label -}}
{{- end -}}
{{- $spread := .Values.controllers.zoneSpread | default "auto" -}}
{{- if or (eq $spread "required") (and (eq $spread "auto") (ge (compact $labelled | uniq | len) 3)) }}true{{ end -}}
{{- end }}
