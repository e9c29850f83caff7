{{- if not .Values.singleNode }}
{{- range $zone := include "ottla.zones" . | fromJsonArray }}
{{- $suffix := print "-broker" $zone.suffix }}
{{- $selector := include "ottla.selector" (list $ $zone.selector) }}
{{- $scaling := merge (dict) $zone $.Values.brokers.autoscaling }}
{{- $role := deepCopy $.Values.brokers }}
{{- if $zone.name }}
{{- $_ := set $role "nodeSelector" (merge (dict) ($zone.nodeSelector | default (dict "topology.kubernetes.io/zone" $zone.name)) $role.nodeSelector) }}
{{- end }}
{{- $roles := ternary "broker" "broker,compactor" $.Values.compactors.dedicated }}
{{- $keptReplicas := "" }}
{{- if $scaling.enabled }}{{ $keptReplicas = include "ottla.keptReplicas" (list $ (print (include "ottla.fullname" $) $suffix)) }}{{ end }}
{{- $minReadySeconds := dig "minReadySeconds" 2 $role | int }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "ottla.metadata" (list $ $suffix) | nindent 2 }}
  {{- if $keptReplicas }}
  annotations: {ottla/replicas: kept}
  {{- end }}
spec:
  {{- if not $scaling.enabled }}
  replicas: {{ ternary $zone.replicas $role.replicas (hasKey $zone "replicas") | int }}
  {{- else if $keptReplicas }}
  replicas: {{ $keptReplicas }}
  {{- end }}
  # A new broker serves before an old one stops, so a zone always has one.
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  minReadySeconds: {{ $minReadySeconds }}
  progressDeadlineSeconds: {{ add $minReadySeconds 600 }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    {{- include "ottla.nodePod" (dict "root" $ "role" $role "roles" $roles "component" "broker" "zone" $zone) | nindent 4 }}
      topologySpreadConstraints:
        {{- range ternary (list "kubernetes.io/hostname" "topology.kubernetes.io/zone") (list "kubernetes.io/hostname") (empty $zone.name) }}
        {{- include "ottla.spread" (list . "ScheduleAnyway" $selector) | nindent 8 }}
          matchLabelKeys: [pod-template-hash]
        {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "ottla.metadata" (list $ $suffix) | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- $selector | nindent 6 }}
{{- if $scaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {{- include "ottla.metadata" (list $ $suffix) | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ include "ottla.fullname" $ }}{{ $suffix }}}
  minReplicas: {{ int $scaling.minReplicas }}
  maxReplicas: {{ int $scaling.maxReplicas }}
  metrics:
    - type: ContainerResource
      containerResource:
        name: cpu
        container: ottla
        target: {type: Utilization, averageUtilization: {{ int $scaling.targetCPUUtilizationPercentage }}}
  behavior:
    # Each stop moves clients, and takes a part of the zone's cache with it.
    scaleDown:
      stabilizationWindowSeconds: 600
      policies:
        - {type: Pods, value: 1, periodSeconds: 120}
{{- end }}
{{- end }}
{{- end }}
