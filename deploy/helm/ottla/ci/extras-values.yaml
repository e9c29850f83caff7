objectStore:
  url: gs://records
  endpoint: http://127.0.0.1:4443
  credentials: {existingSecret: store, googleKeyFile: key.json}
serviceAccount: {create: false, name: own}
commonLabels: {team: "data"}
podAnnotations: {note: "a: b\n{{ c }}"}
priorityClassName: high
extraEnv: [{name: HTTPS_PROXY, value: "http://127.0.0.1:3128"}]
extraVolumes: [{name: scratch, emptyDir: {}}]
extraVolumeMounts: [{name: scratch, mountPath: /scratch}]
extraManifests:
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: "{{ .Release.Name }}-one"}}
  - |
    apiVersion: v1
    kind: ConfigMap
    metadata: {name: {{ .Release.Name }}-two}
