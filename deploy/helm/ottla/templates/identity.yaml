{{- if .Values.serviceAccount.create }}
{{- $credentials := .Values.objectStore.credentials }}
{{- $annotations := deepCopy .Values.serviceAccount.annotations }}
{{- with $credentials.awsRoleArn }}{{ $_ := set $annotations "eks.amazonaws.com/role-arn" . }}{{ end }}
{{- with $credentials.googleServiceAccount }}{{ $_ := set $annotations "iam.gke.io/gcp-service-account" . }}{{ end }}
{{- with $credentials.azureClientId }}{{ $_ := set $annotations "azure.workload.identity/client-id" . }}{{ end }}
{{- $metadata := include "ottla.metadata" (list . "") | fromYaml }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- merge (dict "name" (include "ottla.serviceAccountName" .) "annotations" $annotations) $metadata | toYaml | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
{{- if and (include "ottla.passwordSecret" .) (not .Values.auth.existingSecret) }}
{{- $present := lookup "v1" "Secret" .Release.Namespace (include "ottla.passwordSecret" .) }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "ottla.metadata" (list . "-bootstrap-user") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  password: {{ dig "data" "password" (randAlphaNum 32 | b64enc) $present | quote }}
{{- end }}
