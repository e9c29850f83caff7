{{/* The fields that all containers share. */}}
{{- define "ottla.container" -}}
{{- $image := .Values.image -}}
image: {{ printf "%s%s" $image.repository (ternary (print ":" ($image.tag | default .Chart.AppVersion)) (print "@" $image.digest) (empty $image.digest)) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
{{- end }}

{{/* The fields that all pods share: (list $ ROLE), with the values of a role. */}}
{{- define "ottla.pod" -}}
{{- $values := (first .).Values -}}
automountServiceAccountToken: false
{{- /* The variables of a Service named ottla would look like settings. */}}
enableServiceLinks: false
securityContext: {{- toYaml $values.podSecurityContext | nindent 2 }}
{{- with $values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with (last .).nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with (last .).tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/*
A node's settings and files, for a container. The templates of a node take a map:
  root         $
  role         the values of its role
  roles        its `node.roles`
  component    its label
  zone         for a broker, its entry of "ottla.zones"
  hasZoneFile  for a controller, whether `controllers.zones` names its zone
*/}}
{{- define "ottla.nodeEnvironment" -}}
{{- $root := .root -}}
{{- $values := $root.Values -}}
{{- $name := include "ottla.fullname" $root -}}
{{- $host := include "ottla.podHost" $root -}}
{{- $credentials := $values.objectStore.credentials -}}
{{- $isController := contains "controller" .roles -}}
envFrom:
  - configMapRef: {name: {{ $name }}}
  {{- if .zone }}
  - configMapRef: {name: {{ $name }}-broker}
  {{- end }}
  {{- if and $credentials.existingSecret (not $credentials.googleKeyFile) }}
  - secretRef: {name: {{ quote $credentials.existingSecret }}}
  {{- end }}
env:
  - name: POD_IP
    valueFrom: {fieldRef: {fieldPath: status.podIP}}
  - {name: OTTLA__NODE__ROLES, value: {{ quote .roles }}}
  {{- if $isController }}
  - name: OTTLA__NODE__ID
    valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
  {{- else }}
  - {name: OTTLA__NODE__ID, value: auto}
  - {name: OTTLA__RPC__ADVERTISE, value: "{{ $host }}:9093"}
  {{- end }}
  {{- with .zone }}
  {{- if eq (include "ottla.advertise" $root) "zoneService" }}{{ $host = .brokersHost }}{{ end }}
  {{- $advertised := list }}
  {{- range include "ottla.zones" $root | fromJsonArray }}
  {{- if .name }}{{ $advertised = append $advertised (printf "%s://%s:%d" .listener $host (int .port)) }}{{ end }}
  {{- end }}
  {{- if ne $values.external.type "none" }}
  {{- $advertised = append $advertised (printf "OUTSIDE://%s:%d" .externalHost (int .externalPort)) }}
  {{- end }}
  {{- if $values.singleNode }}
  {{- $advertised = append $advertised "FORWARDED://localhost:9095" }}
  {{- /* It outlasts the pod's address. */}}
  {{- $host = printf "%s.%s" $name (include "ottla.serviceDomain" $root) }}
  {{- end }}
  - {name: OTTLA__KAFKA__ADVERTISE, value: "{{ $host }}:9092"}
  {{- with $advertised }}
  - {name: OTTLA__KAFKA__ADVERTISED_LISTENERS, value: {{ join "," . | quote }}}
  {{- end }}
  {{- with .name }}
  - {name: OTTLA__NODE__ZONE, value: {{ quote . }}}
  {{- end }}
  {{- end }}
  {{- if not (or .zone .hasZoneFile) }}
  {{- /* Kubernetes 1.35 and later copy the label from the node. Without it the zone is empty. */}}
  - name: OTTLA__NODE__ZONE
    valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
  {{- end }}
  {{- with $values.objectStore.azureAccount }}
  - {name: AZURE_STORAGE_ACCOUNT_NAME, value: {{ quote . }}}
  {{- end }}
  {{- with $credentials.googleKeyFile }}
  - {name: GOOGLE_APPLICATION_CREDENTIALS, value: {{ print "/etc/ottla/google/" . | quote }}}
  {{- end }}
  {{- range concat $values.extraEnv .role.extraEnv (.moreEnv | default list) }}
  - {{ toJson . }}
  {{- end }}
{{- $mounts := $values.extraVolumeMounts }}
{{- if $isController }}{{ $mounts = append $mounts (dict "name" "data" "mountPath" "/ottla-data") }}{{ end }}
{{- if .hasZoneFile }}{{ $mounts = append $mounts (dict "name" "zones" "mountPath" "/etc/ottla/zones" "readOnly" true) }}{{ end }}
{{- range $volume, $_ := include "ottla.nodeSecrets" . | fromJson }}
{{- $mounts = append $mounts (dict "name" $volume "mountPath" (print "/etc/ottla/" $volume) "readOnly" true) }}
{{- end }}
{{- with $mounts }}
volumeMounts: {{- toYaml . | nindent 2 }}
{{- end }}
resources: {{- toYaml .role.resources | nindent 2 }}
{{- end }}

{{/* The Secrets that a node mounts below /etc/ottla, as a JSON map from the folder to the Secret. */}}
{{- define "ottla.nodeSecrets" -}}
{{- $secrets := dict -}}
{{- $isBroker := .zone -}}
{{- with .root -}}
{{- if and $isBroker (include "ottla.outsideTlsSecret" .) }}{{ $_ := set $secrets "outside-tls" (include "ottla.outsideTlsSecret" .) }}{{ end -}}
{{- $credentials := .Values.objectStore.credentials -}}
{{- if .Values.tls.enabled }}{{ $_ := set $secrets "tls" (include "ottla.tlsSecret" .) }}{{ end -}}
{{- with include "ottla.passwordSecret" . }}{{ $_ := set $secrets "password" . }}{{ end -}}
{{- if $credentials.googleKeyFile }}{{ $_ := set $secrets "google" $credentials.existingSecret }}{{ end -}}
{{- end -}}
{{ toJson $secrets }}
{{- end }}

{{/*
An init container that fails while the certificate lacks the broker's host. A renderer cannot see that `auto` takes a
running release away from pod names, so this halts such a rollout while the old brokers still serve.
*/}}
{{- define "ottla.nameCheck" -}}
- name: certificate-has-name
  {{- include "ottla.container" .root | nindent 2 }}
  args: [config, check]
  env:
    - {name: OTTLA__TLS__CERTIFICATE_FILE, value: /etc/ottla/tls/tls.crt}
    - {name: OTTLA__TLS__KEY_FILE, value: /etc/ottla/tls/tls.key}
    - {name: OTTLA__TLS__CA_FILE, value: /etc/ottla/tls/ca.crt}
    - {name: OTTLA__RPC__ALLOWED_NAMES, value: {{ quote .zone.brokersHost }}}
  volumeMounts:
    - {name: tls, mountPath: /etc/ottla/tls, readOnly: true}
  resources: {{- toYaml .role.resources | nindent 4 }}
{{- end }}

{{/* The template of a node's pod. The caller adds its placement to `spec`. */}}
{{- define "ottla.nodePod" -}}
{{- $root := .root -}}
{{- $values := $root.Values -}}
{{- $labels := dict "app.kubernetes.io/component" .component "ottla/node" "true" -}}
{{- with .zone }}{{ $labels = merge $labels .selector }}{{ end -}}
{{- if $values.objectStore.credentials.azureClientId }}{{ $_ := set $labels "azure.workload.identity/use" "true" }}{{ end -}}
{{- $settings := include "ottla.variables" (list $root false) -}}
{{- if .zone }}{{ $settings = print $settings (include "ottla.variables" (list $root true)) }}{{ end -}}
{{- if .hasZoneFile }}{{ $settings = print $settings (toJson .role.zones) }}{{ end -}}
{{- $annotations := dict "checksum/settings" (sha256sum $settings) "kubectl.kubernetes.io/default-container" "ottla" -}}
{{- /* Webhooks give a pod its identity when it is created. */ -}}
{{- $_ := set $annotations "checksum/identity" (list $values.objectStore.credentials $values.serviceAccount | toJson | sha256sum) -}}
metadata:
  labels: {{- include "ottla.podLabels" (list $root $labels) | nindent 4 }}
  annotations: {{- merge $annotations $values.podAnnotations | toYaml | nindent 4 }}
spec:
  {{- include "ottla.pod" (list $root .role) | nindent 2 }}
  serviceAccountName: {{ include "ottla.serviceAccountName" $root | quote }}
  terminationGracePeriodSeconds: {{ ternary 30 $values.brokers.terminationGracePeriodSeconds (ne .component "broker") }}
  {{- with $values.priorityClassName }}
  priorityClassName: {{ quote . }}
  {{- end }}
  {{- $prepares := and (contains "controller" .roles) $values.objectStore.url }}
  {{- $checksName := and .zone (eq $values.brokers.advertise "auto") (eq (include "ottla.advertise" $root) "zoneService") (include "ottla.isOnlyRendered" $root) }}
  {{- if or $prepares $checksName $values.extraInitContainers }}
  initContainers:
    {{- range $values.extraInitContainers }}
    - {{ toJson . }}
    {{- end }}
    {{- if $checksName }}
    {{- include "ottla.nameCheck" . | nindent 4 }}
    {{- end }}
    {{- if $prepares }}
    {{- /* From a ConfigMap, because a StatefulSet whose pods are not ready does not roll out a new template. */}}
    {{- $restore := dict "configMapKeyRef" (dict "name" (print (include "ottla.fullname" $root) "-restore") "key" "enabled") }}
    - name: prepare
      {{- include "ottla.container" $root | nindent 6 }}
      args: [controller, prepare, --restore=$(RESTORE)]
      {{- include "ottla.nodeEnvironment" (merge (dict "moreEnv" (list (dict "name" "RESTORE" "valueFrom" $restore))) .) | nindent 6 }}
    {{- end }}
  {{- end }}
  containers:
    - name: ottla
      {{- include "ottla.container" $root | nindent 6 }}
      args: [server{{ if .hasZoneFile }}, --config=/etc/ottla/zones/$(OTTLA__NODE__ID).toml{{ end }}]
      {{- include "ottla.nodeEnvironment" . | nindent 6 }}
      ports:
        - {name: rpc, containerPort: 9093}
        - {name: admin, containerPort: 9094}
        - {name: metrics, containerPort: 9097}
        {{- if .zone }}
        - {name: kafka, containerPort: 9092}
        {{- range $api, $port := include "ottla.httpPorts" $root | fromJson }}
        - {name: {{ $api }}, containerPort: {{ $port }}}
        {{- end }}
        {{- if ne $values.external.type "none" }}
        - {name: outside, containerPort: 9096}
        {{- end }}
        {{- range include "ottla.zones" $root | fromJsonArray }}
        {{- if .name }}
        - {name: {{ .portName }}, containerPort: {{ int .port }}}
        {{- end }}
        {{- end }}
        {{- end }}
      readinessProbe:
        httpGet: {path: /readyz, port: metrics}
        periodSeconds: 2
        timeoutSeconds: 2
        failureThreshold: 3
      livenessProbe:
        httpGet: {path: /livez, port: metrics}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      {{- if eq .component "broker" }}
      lifecycle:
        preStop: {sleep: {seconds: {{ $values.brokers.preStopSeconds }}}}
      {{- end }}
  {{- $volumes := $values.extraVolumes }}
  {{- if .hasZoneFile }}
  {{- $volumes = append $volumes (dict "name" "zones" "configMap" (dict "name" (print (include "ottla.fullname" $root) "-controller-zones"))) }}
  {{- end }}
  {{- range $volume, $secret := include "ottla.nodeSecrets" . | fromJson }}
  {{- $volumes = append $volumes (dict "name" $volume "secret" (dict "secretName" $secret "defaultMode" 0440)) }}
  {{- end }}
  {{- with $volumes }}
  volumes: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{/* A constraint that spreads pods: (list KEY WHEN_UNSATISFIABLE SELECTOR). */}}
{{- define "ottla.spread" -}}
- topologyKey: {{ index . 0 }}
  maxSkew: 1
  whenUnsatisfiable: {{ index . 1 }}
  labelSelector:
    matchLabels: {{- index . 2 | nindent 6 }}
{{- end }}

{{/* A container of a hook that runs a command as the bootstrap user: (list $ NAME ARGUMENTS). */}}
{{- define "ottla.command" -}}
{{- $root := first . -}}
{{- $name := include "ottla.fullname" $root -}}
{{- $domain := include "ottla.serviceDomain" $root -}}
- name: {{ index . 1 }}
  {{- include "ottla.container" $root | nindent 2 }}
  args: {{ last . | toJson }}
  env:
    {{- if has (last . | first) (list "node" "quorum") }}
    - {name: OTTLA_ADMIN, value: "{{ $name }}-admin.{{ $domain }}:9094"}
    {{- else }}
    - {name: OTTLA_BOOTSTRAP, value: "{{ $name }}.{{ $domain }}:9092"}
    {{- end }}
    - {name: OTTLA_SECURITY_PROTOCOL, value: {{ include "ottla.protocol" $root }}}
    {{- if $root.Values.tls.enabled }}
    - {name: OTTLA_TLS_CA, value: /etc/ottla/ca.crt}
    {{- end }}
    {{- if include "ottla.passwordSecret" $root }}
    - {name: OTTLA_USER, value: {{ $root.Values.auth.bootstrapUser | replace "$" "$$" | quote }}}
    - {name: OTTLA_PASSWORD_FILE, value: /etc/ottla/password}
    {{- end }}
  volumeMounts:
    - {name: files, mountPath: /etc/ottla, readOnly: true}
  resources:
    requests: {cpu: 10m, memory: 64Mi}
    limits: {memory: 256Mi}
{{- end }}

{{/* The rest of such a hook's pod: (list $ SOURCES), with further sources of its files. It never has a node's key. */}}
{{- define "ottla.commandPod" -}}
{{- $root := first . -}}
{{- $sources := last . -}}
{{- if $root.Values.tls.enabled -}}
{{- $sources = append $sources (dict "secret" (dict "name" (include "ottla.tlsSecret" $root) "items" (list (dict "key" "ca.crt" "path" "ca.crt")))) -}}
{{- end -}}
{{- with include "ottla.passwordSecret" $root -}}
{{- $sources = append $sources (dict "secret" (dict "name" . "items" (list (dict "key" "password" "path" "password")))) -}}
{{- end -}}
{{ include "ottla.pod" (list $root $root.Values.brokers) }}
restartPolicy: Never
volumes:
  - name: files
    projected:
      defaultMode: {{ 0440 }}
      sources: {{ toJson $sources }}
{{- end }}
