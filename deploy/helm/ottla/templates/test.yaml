apiVersion: v1
kind: Pod
metadata: {{- include "ottla.metadata" (list . "-test" (dict "app.kubernetes.io/component" "test")) | nindent 2 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  {{- include "ottla.commandPod" (list . list) | nindent 2 }}
  initContainers: {{- include "ottla.command" (list . "wait" (list "node" "ready" "--wait" "2m")) | nindent 4 }}
  containers: {{- include "ottla.command" (list . "test" (list "cluster" "test")) | nindent 4 }}
