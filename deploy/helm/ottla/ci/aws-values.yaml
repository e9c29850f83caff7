objectStore:
  url: s3://records/ottla
  region: eu-central-1
  credentials: {awsRoleArn: "arn:aws:iam::111122223333:role/ottla"}
zones: [eu-central-1a, eu-central-1b, {name: eu-central-1c, maxReplicas: 4, externalHost: c.example.com}]
tls: {enabled: true, certManager: {enabled: true}}
auth: {enabled: true, superUsers: ["User:CN=ops,O=example", "User:backup"]}
external:
  type: LoadBalancer
  domain: kafka.example.com
  loadBalancerClass: service.k8s.aws/nlb
  issuerRef: {name: public, kind: ClusterIssuer}
  sourceRanges: [192.0.2.0/24]
compactors: {dedicated: true}
schemaRegistry: {enabled: true}
restApi: {enabled: true}
networkPolicy: {enabled: true}
serviceMonitor: {enabled: true, topicsAndGroups: true, labels: {release: prometheus}}
prometheusRule: {enabled: true, pageSeverity: critical, disabled: [OttlaConsumerLagging]}
dashboards: {enabled: true}
settings:
  produce: {linger: 100ms, object_size: 16777216}
  kafka: {auto_create_topics: false, client_zones: [10.1.0.0/16=eu-central-1a], listener_mechanisms: "OUTSIDE:SCRAM-SHA-512"}
topics:
  - {name: orders, partitions: 12, configs: {retention.ms: 604800000, retention.bytes: 1GiB}}
users:
  - {name: alice, passwordSecret: {name: alice}}
acls:
  - {principal: "User:alice", resourceType: topic, resourceName: orders, operations: [read, write]}
quotas:
  - {default: [user], limits: {producer_byte_rate: 10MiB}}
prune: [acls, quotas]
