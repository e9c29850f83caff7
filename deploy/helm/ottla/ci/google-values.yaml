objectStore:
  url: gs://records
  credentials: {googleServiceAccount: ottla@example.iam.gserviceaccount.com}
zones: [northamerica-northeast1-a, northamerica-northeast1-b]
controllers:
  replicas: 5
  antiAffinity: preferred
  storage: {size: 20Gi, storageClass: premium-rwo}
  zones: [northamerica-northeast1-a, northamerica-northeast1-b]
brokers: {replicas: 3, advertise: serviceName, autoscaling: {enabled: false}}
tls: {enabled: true, certManager: {enabled: true, issuerRef: {name: company, kind: ClusterIssuer}}}
external: {type: NodePort, domain: example.com, allowAnonymous: true}
restore: {enabled: true}
ipv6: true
