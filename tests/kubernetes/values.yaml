# Added to values-secure.yaml.
objectStore:
  url: s3://records/ottla
  endpoint: http://127.0.0.1:7070
  credentials: {existingSecret: store}
# It leads the endpoint on loopback to the test's S3 server.
extraInitContainers:
  - name: store
    image: localhost/forwarder:1
    restartPolicy: Always
    args: ["127.0.0.1:7070", "10.250.0.1:7070"]
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
image: {pullPolicy: Never}
tls: {existingSecret: certificate}
zones:
  - {name: a, externalHost: 10.250.0.11}
  - {name: b, externalHost: 10.250.0.12}
  - {name: c, externalHost: 10.250.0.13}
external: {type: NodePort, tlsSecret: public}
# With the labels, the test decides in which order pods get their addresses.
controllers:
  nodeSelector: {controller: "yes"}
  resources: &small {requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 1Gi}}
brokers:
  nodeSelector: {broker: "yes"}
  resources: *small
  replicas: 1
  preStopSeconds: 2
  autoscaling: {enabled: false}
settings:
  produce: {linger: 50ms}
  kafka: {group_initial_rebalance_delay: 0}
topics:
  - {name: orders, partitions: 32, configs: {retention.ms: 604800000}}
users:
  - {name: shop, passwordSecret: {name: shop}}
acls:
  - {principal: "User:shop", resourceType: topic, resourceName: orders, operations: [read, write]}
  - {principal: "User:shop", resourceType: group, resourceName: shop-, patternType: prefixed, operations: [read]}
quotas:
  - {user: shop, limits: {producer_byte_rate: 10MiB}}
