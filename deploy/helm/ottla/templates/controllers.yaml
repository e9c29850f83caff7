{{- $single := .Values.singleNode }}
{{- $role := .Values.controllers }}
{{- $component := ternary "single-node" "controller" $single }}
{{- $selector := include "ottla.selector" (list . (dict "app.kubernetes.io/component" $component)) }}
{{- $node := dict "root" . "role" $role "roles" "controller" "component" $component }}
{{- if $single }}
{{- $_ := set $node "roles" "broker,controller,compactor" }}
{{- $_ = set $node "zone" (include "ottla.zones" . | fromJsonArray | first) }}
{{- else if $role.zones }}
{{- $_ := set $node "hasZoneFile" true }}
{{- /* The pods of a StatefulSet share their variables, so each finds its zone in a settings file named by its id. */}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "ottla.metadata" (list . "-controller-zones") | nindent 2 }}
data:
  {{- range $id := until 5 }}
  {{ $id }}.toml: {{ if lt $id (len $role.zones) }}{{ printf "node.zone = %q" (index $role.zones $id) | quote }}{{ else }}""{{ end }}
  {{- end }}
---
{{- end }}
apiVersion: v1
kind: Service
metadata: {{- include "ottla.metadata" (list . "-controller") | nindent 2 }}
spec:
  clusterIP: None
  # Controllers find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {{- $selector | nindent 4 }}
  ports: {{- include "ottla.nodePorts" . | nindent 4 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "ottla.metadata" (list . (ternary "" "-controller" $single)) | nindent 2 }}
spec:
  serviceName: {{ include "ottla.fullname" . }}-controller
  replicas: {{ ternary 1 $role.replicas $single }}
  # No controller becomes ready alone. A rollout still replaces one at a time, each after the last has caught up.
  podManagementPolicy: Parallel
  minReadySeconds: {{ dig "minReadySeconds" 2 $role | int }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $role.storage.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote $role.storage.size }}}
  template:
    {{- include "ottla.nodePod" $node | nindent 4 }}
      topologySpreadConstraints:
        {{- if include "ottla.needsThreeZones" . }}
        {{- include "ottla.spread" (list "topology.kubernetes.io/zone" "DoNotSchedule" $selector) | nindent 8 }}
          # The scheduler otherwise counts only the zones that have a node already.
          minDomains: 3
        {{- else }}
        {{- include "ottla.spread" (list "topology.kubernetes.io/zone" "ScheduleAnyway" $selector) | nindent 8 }}
        {{- end }}
      affinity:
        podAntiAffinity:
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (fromYaml $selector)) }}
          {{- if eq $role.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: {{- list $term | toYaml | nindent 12 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: {{- list (dict "weight" 100 "podAffinityTerm" $term) | toYaml | nindent 12 }}
          {{- end }}
{{- if not $single }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "ottla.metadata" (list . "-controller") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $selector | nindent 6 }}
{{- end }}
