objectStore:
  url: az://records/ottla
  azureAccount: example
  credentials: {azureClientId: 00000000-0000-0000-0000-000000000001}
zones:
  - {name: "1", nodeSelector: {agentpool: one}, replicas: 0}
  - {name: West_Europe.2}
brokers:
  autoscaling: {enabled: false}
  nodeSelector: {kubernetes.io/arch: amd64}
  tolerations: [{key: dedicated, operator: Exists}]
auth: {enabled: true, existingSecret: password, authorization: false}
fullnameOverride: a-name-that-is-much-too-long-for-a-service-with-a-zone
image: {digest: "sha256:0000000000000000000000000000000000000000000000000000000000000000", pullSecrets: [registry]}
