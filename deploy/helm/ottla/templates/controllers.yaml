{{- $single := .Values.singleNode }}
{{- $role := .Values.controllers }}
{{- $component := ternary "single-node" "controller" $single }}
{{- $selector := include "ottla.selector" (list . (dict "app.kubernetes.io/component" $component)) }}
{{- $node := dict "root" . "role" $role "roles" "controller" "component" $component }}
{{- if $single }}
{{- $_ := set $node "roles" "broker,controller,compactor" }}
{{- $_ = set $node "zone" (include "ottla.zones" . | fromJsonArray | first) }}
{{- end }}
apiVersion: v1
kind: Service
metadata: {{- include "ottla.metadata" (list . "-controller") | nindent 2 }}
spec:
  clusterIP: None
  # Controllers find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {{- $selector | nindent 4 }}
  ports:
    - {name: rpc, port: 9093}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "ottla.metadata" (list . (ternary "" "-controller" $single)) | nindent 2 }}
spec:
  serviceName: {{ include "ottla.fullname" . }}-controller
  replicas: {{ ternary 1 $role.replicas $single }}
  # No controller becomes ready alone. A rollout still replaces one at a time, each after the last has caught up.
  podManagementPolicy: Parallel
  minReadySeconds: 2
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
        {{- $labelled := list }}
        {{- range include "ottla.zones" . | fromJsonArray }}{{ if not .nodeSelector }}{{ $labelled = append $labelled . }}{{ end }}{{ end }}
        {{- $spread := ternary "DoNotSchedule" "ScheduleAnyway" (ge (len $labelled) 3) }}
        {{- include "ottla.spread" (list "topology.kubernetes.io/zone" $spread $selector) | nindent 8 }}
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
