# The defaults. values.schema.json and docs/reference/helm-values.md are generated from this file, by
# deploy/helm/generate.py. It needs each value as JSON on the line of its key; `@schema` lines add constraints.

objectStore:
  # Bucket and prefix for the records: `s3://bucket/prefix`, `gs://bucket/prefix` or `az://container/prefix`. Required,
  # except with `singleNode`. A prefix belongs to one cluster.
  # @schema {"pattern": "^((s3|gs|az)://[^/@\\s]+(/\\S*)?)?$"}
  url: ""
  # The bucket's region.
  region: ""
  # URL of a compatible service. `http://` also allows requests without TLS.
  # @schema {"pattern": "^(https?://[^@?\\s]+)?$"}
  endpoint: ""
  # Azure storage account.
  azureAccount: ""
  credentials:
    # IAM role for the service account (IRSA). EKS Pod Identity needs no value.
    awsRoleArn: ""
    # Google service account that the pods act as. Direct Workload Identity needs no value.
    googleServiceAccount: ""
    # Client id of an Azure managed identity with a federated credential.
    azureClientId: ""
    # Secret whose keys become variables, such as `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, or
    # `AZURE_STORAGE_ACCOUNT_KEY`.
    existingSecret: ""
    # Key of `existingSecret` with a Google credentials file. The Secret is then mounted instead.
    googleKeyFile: ""

# Zones with brokers, each a value of the node label `topology.kubernetes.io/zone`, or a map. Each gets a Deployment, a
# Service, a disruption budget and an autoscaler. Empty: one Deployment across all zones, and clients cross zones.
# @schema {"maxItems": 16, "items": {"$ref": "#/definitions/zone"}}
zones: []

# Run one pod with all roles, for a first try. Without `objectStore.url` it keeps the records on its volume.
singleNode: false

image:
  # The repository to which you have pushed the image of `make dist`.
  # @schema {"minLength": 1}
  repository: "ottla"
  # Empty: the chart's version.
  tag: ""
  # Overrides the tag.
  # @schema {"pattern": "^(sha256:[0-9a-f]{64})?$"}
  digest: ""
  # When nodes pull the image.
  # @schema {"enum": ["Always", "IfNotPresent", "Never"]}
  pullPolicy: "IfNotPresent"
  # Names of Secrets with credentials for the registry.
  # @schema {"items": {"type": "string"}}
  pullSecrets: []

controllers:
  # Three tolerate one failure, and five two.
  # @schema {"enum": [1, 3, 5]}
  replicas: 3
  # Whether two controllers must not share a host, or only should not.
  # @schema {"enum": ["required", "preferred"]}
  antiAffinity: "required"
  # Whether a controller waits for a node in a third zone, or only prefers one. `auto` is `required` when `zones` has
  # three entries that select nodes by the label `topology.kubernetes.io/zone`.
  # @schema {"enum": ["auto", "required", "preferred"]}
  zoneSpread: "auto"
  # The zone in which each controller runs, by node id; it places no pod. Empty: Kubernetes 1.35 and later supply the
  # zones, and on earlier versions controllers have none.
  # @schema {"maxItems": 5, "items": {"$ref": "#/definitions/zoneName"}}
  zones: []
  # Let an upgrade lower `replicas`. First remove the surplus voters with `ottla quorum remove`.
  allowShrink: false
  # Time for which a restarted controller must be ready before a rollout stops the next.
  # @schema {"minimum": 0}
  minReadySeconds: 2
  storage:
    # Size of each volume, for a Raft log and a journal of up to 2 GiB each, and two snapshots. Kubernetes refuses a change after the install.
    # @schema {"pattern": "^[0-9]+(\\.[0-9]+)?[MGT]i?$"}
    size: "10Gi"
    # Empty: the default class.
    storageClass: ""
  # A node fits its buffers to the memory limit.
  # @schema {"$ref": "#/definitions/resources"}
  resources: {"requests": {"cpu": "250m", "memory": "2Gi"}, "limits": {"memory": "2Gi"}}
  # Labels that a pod's node must have.
  # @schema {"$ref": "#/definitions/strings"}
  nodeSelector: {}
  # Taints that the pods tolerate.
  # @schema {"$ref": "#/definitions/objects"}
  tolerations: []
  # Further variables.
  # @schema {"$ref": "#/definitions/variables"}
  extraEnv: []

brokers:
  # Brokers per zone without autoscaling. With two, clients stay in their zone when one fails.
  # @schema {"minimum": 0}
  replicas: 2
  autoscaling:
    # Scale each zone by its CPU use. Needs metrics-server.
    enabled: true
    # Fewest brokers per zone.
    # @schema {"minimum": 1}
    minReplicas: 2
    # Most brokers per zone.
    # @schema {"minimum": 1}
    maxReplicas: 12
    # Target, in percent of the CPU request.
    # @schema {"minimum": 1}
    targetCPUUtilizationPercentage: 70
  # The [host that a broker gives its clients](../operations/kubernetes-security.md#the-brokers-names). `auto` is
  # `zoneService` with TLS, and `podIP` without. `helm upgrade` keeps `podName` for a release that has it.
  # @schema {"enum": ["auto", "podIP", "podName", "serviceName", "zoneService"]}
  advertise: "auto"
  # Time for which a new broker must be ready before a rollout stops an old one. Behind a load balancer, allow for its
  # health checks.
  # @schema {"minimum": 0, "maximum": 3600}
  minReadySeconds: 2
  # Time in which a terminating pod leaves its Services and load balancers, before the broker stops.
  # @schema {"minimum": 1}
  preStopSeconds: 5
  # At least 25 more than `preStopSeconds`.
  terminationGracePeriodSeconds: 45
  # A node fits its buffers and its cache to the memory limit.
  # @schema {"$ref": "#/definitions/resources"}
  resources: {"requests": {"cpu": "500m", "memory": "2Gi"}, "limits": {"memory": "2Gi"}}
  # Labels that a pod's node must have.
  # @schema {"$ref": "#/definitions/strings"}
  nodeSelector: {}
  # Taints that the pods tolerate.
  # @schema {"$ref": "#/definitions/objects"}
  tolerations: []
  # Further variables.
  # @schema {"$ref": "#/definitions/variables"}
  extraEnv: []

compactors:
  # Merge and delete objects in pods of their own, instead of in the brokers.
  dedicated: false
  # Number of those pods.
  # @schema {"minimum": 1}
  replicas: 1
  # Their CPU and memory.
  # @schema {"$ref": "#/definitions/resources"}
  resources: {"requests": {"cpu": "500m", "memory": "2Gi"}, "limits": {"memory": "2Gi"}}
  # Labels that a pod's node must have.
  # @schema {"$ref": "#/definitions/strings"}
  nodeSelector: {}
  # Taints that the pods tolerate.
  # @schema {"$ref": "#/definitions/objects"}
  tolerations: []
  # Further variables.
  # @schema {"$ref": "#/definitions/variables"}
  extraEnv: []

tls:
  # Encrypt the traffic of clients, between nodes and on the admin port. Needs `existingSecret` or `certManager`.
  enabled: false
  # Secret with `tls.crt`, `tls.key` and `ca.crt`.
  existingSecret: ""
  certManager:
    # Let cert-manager issue the certificate.
    enabled: false
    # An issuer that provides `ca.crt`, with `name`, `kind` and `group`. Empty: the chart creates a private authority.
    # @schema {"additionalProperties": false, "properties": {"name": {"type": "string"}, "kind": {"type": "string"},
    # @schema "group": {"type": "string"}}, "dependencies": {"kind": ["name"], "group": ["name"]}}
    issuerRef: {}
    # Further names of the certificate.
    # @schema {"items": {"type": "string"}}
    extraDnsNames: []

auth:
  # Require a SASL login from clients.
  enabled: false
  # With `enabled`, check every request against the ACLs.
  authorization: true
  # OAUTHBEARER also needs `settings.oauth`. The chart's hooks need one of the others.
  # @schema {"uniqueItems": true, "contains": {"not": {"const": "OAUTHBEARER"}},
  # @schema "items": {"enum": ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]}}
  mechanisms: ["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"]
  # The first super user. With TLS or `enabled`, it also opens the admin port.
  # @schema {"minLength": 1}
  bootstrapUser: "admin"
  # Secret with that user's `password`. Empty: the chart generates one, which tools that only render templates, such as
  # Argo CD, would replace at each run.
  existingSecret: ""
  # Further super users, such as `User:ops`.
  # @schema {"items": {"type": "string", "pattern": "^[^;]+$"}}
  superUsers: []

# Let an upgrade switch `tls.enabled` or `auth.enabled`, which interrupts all clients.
allowProtocolChange: false

external:
  # Access from outside Kubernetes, by one Service per zone. Each zone needs a host name: see `domain`.
  # @schema {"enum": ["none", "LoadBalancer", "NodePort"]}
  type: "none"
  # A zone's host is `RELEASE-ZONE.DOMAIN`, unless its entry in `zones` has one. external-dns creates the records.
  # @schema {"$ref": "#/definitions/host"}
  domain: ""
  # The host when `zones` is empty. The default is `RELEASE.DOMAIN`.
  # @schema {"$ref": "#/definitions/host"}
  host: ""
  # Port of the load balancers.
  # @schema {"$ref": "#/definitions/port"}
  port: 9092
  # Node port of the first zone. The others follow it, so give each entry its `nodePort` before you remove a zone.
  # @schema {"$ref": "#/definitions/port"}
  nodePort: 30092
  # `Local` keeps the clients' addresses, which ACLs and limits per address need. Only nodes with a broker then answer.
  # @schema {"enum": ["Local", "Cluster"]}
  trafficPolicy: "Local"
  # Allow outside clients without a login. Anybody who reaches the address can then read and delete all topics.
  allowAnonymous: false
  # Allow outside logins without TLS. Anybody on the path can then read passwords, tokens and records.
  allowPlaintext: false
  # Secret with a `tls.crt` and `tls.key` for outside clients only, such as a public authority's. Needs `tls.enabled`.
  tlsSecret: ""
  # Or an issuer of cert-manager for that certificate, with `name`, `kind` and `group`. It names only the zones' hosts.
  # @schema {"additionalProperties": false, "properties": {"name": {"type": "string"}, "kind": {"type": "string"},
  # @schema "group": {"type": "string"}}, "dependencies": {"kind": ["name"], "group": ["name"]}}
  issuerRef: {}
  # The [namespace](../namespaces.md) of Ottla that all outside clients are in. Empty: that of each client's user.
  # @schema {"pattern": "^([a-z][a-z0-9-]{0,39})?$"}
  namespace: ""
  # The controller that provides the load balancers.
  loadBalancerClass: ""
  # CIDR blocks that may connect to them.
  # @schema {"items": {"type": "string"}}
  sourceRanges: []
  # Annotations of each Service.
  # @schema {"$ref": "#/definitions/strings"}
  annotations: {}

schemaRegistry:
  # Serve the [schema registry](../registry.md) from every broker, as the Service `RELEASE-registry` on port 8081.
  enabled: false

restApi:
  # Serve the [REST API](../rest.md) from every broker, as the Service `RELEASE-rest` on port 8082.
  enabled: false

icebergCatalog:
  # Serve the catalog of [Iceberg tables](../tables.md) from every broker, as the Service `RELEASE-iceberg` on port 8181.
  enabled: false

# Topics, in the format of `ottla apply`. A hook applies these lists after each install and upgrade.
# @schema {"items": {"$ref": "#/definitions/topic"}}
topics: []
# Users. Each has a `passwordSecret` in place of a `passwordFile`. Needs `auth.enabled`.
# @schema {"items": {"$ref": "#/definitions/user"}}
users: []
# ACLs. Needs `auth.enabled` and `auth.authorization`.
# @schema {"items": {"$ref": "#/definitions/acl"}}
acls: []
# Quotas.
# @schema {"items": {"$ref": "#/definitions/quota"}}
quotas: []
# Schemas. Each has its text in `schema`. Needs `schemaRegistry.enabled`.
# @schema {"items": {"$ref": "#/definitions/schema"}}
schemas: []
# Aliases of topics. The hook reaches the brokers' admin ports for them, and for `pipelines` and `namespaces`.
# @schema {"items": {"$ref": "#/definitions/alias"}}
aliases: []
# [Pipelines](../pipelines.md). The hook never deletes one.
# @schema {"items": {"$ref": "#/definitions/pipeline"}}
pipelines: []
# Ottla's [namespaces](../namespaces.md), each with its limits and its own lists. The hook never deletes one, or anything in it.
# @schema {"items": {"$ref": "#/definitions/namespace"}}
namespaces: []
# The lists that are complete: the hook deletes all else of their kinds. **With `topics`, that includes the records.**
# @schema {"uniqueItems": true, "items": {"enum": ["topics", "users", "acls", "quotas", "schemas", "aliases"]}}
prune: []
# Prune topics also when the chart is only rendered, as by Argo CD. A Git revert then deletes the newer topics.
allowRenderedPrune: false

restore:
  # Rebuild the controllers from the bucket if all their volumes are empty. That ends the bucket's old cluster
  # permanently, so turn it off afterwards.
  enabled: false

# Any [setting](config.md), by section and key: `{produce: {linger: 100ms}}`. Secrets go into `extraEnv` instead.
# @schema {"$ref": "#/definitions/settings"}
settings: {}

networkPolicy:
  # Restrict the traffic to the pods. Only the release's own pods reach the RPC port.
  enabled: false
  # Peers that reach the Kafka ports, the schema registry, the REST API and the Iceberg catalog. The default is the release's namespace.
  # @schema {"$ref": "#/definitions/objects"}
  clients: [{"podSelector": {}}]
  # Peers that reach the admin port.
  # @schema {"$ref": "#/definitions/objects"}
  operators: []
  # Peers that reach the metrics. The default is every namespace.
  # @schema {"$ref": "#/definitions/objects"}
  monitoring: [{"namespaceSelector": {}}]

serviceMonitor:
  # Let the Prometheus Operator scrape all nodes.
  enabled: false
  # Also serve and scrape the metrics of topics and groups. Their names then need no login on the metrics port.
  topicsAndGroups: false
  # Time between two scrapes.
  # @schema {"pattern": "^([0-9]+(ms|s|m|h))+$"}
  interval: "30s"
  # Labels by which Prometheus selects it.
  # @schema {"$ref": "#/definitions/strings"}
  labels: {}

prometheusRule:
  # Install the [alert rules](../operations/monitoring.md#alerts) for this release. Needs `serviceMonitor.enabled`.
  enabled: false
  # Labels by which Prometheus selects them.
  # @schema {"$ref": "#/definitions/strings"}
  labels: {}
  # Names of the alerts to leave out.
  # @schema {"items": {"type": "string"}}
  disabled: []
  # The label `severity` of symptoms, for Alertmanager's routes.
  pageSeverity: "page"
  # The same of causes.
  ticketSeverity: "ticket"

dashboards:
  # Install the Grafana dashboards as a ConfigMap. One release is enough for all clusters.
  enabled: false
  # Labels by which Grafana's sidecar selects it.
  # @schema {"$ref": "#/definitions/strings"}
  labels: {"grafana_dashboard": "1"}

serviceAccount:
  # Create the pods' service account. It has no rights in Kubernetes.
  create: true
  # Empty: the name of the release's resources, or `default` without `create`.
  name: ""
  # Its annotations.
  # @schema {"$ref": "#/definitions/strings"}
  annotations: {}

# Replaces the chart's name in the names of resources.
# @schema {"$ref": "#/definitions/name"}
nameOverride: ""
# Replaces the whole prefix of those names.
# @schema {"$ref": "#/definitions/name"}
fullnameOverride: ""
# The DNS domain of the Kubernetes cluster.
# @schema {"minLength": 1}
clusterDomain: "cluster.local"
# The pods' first address is IPv6. As pods share a /64, this also sets `kafka.ipv6_prefix_length` to 128.
ipv6: false
# Labels of all resources and pods.
# @schema {"$ref": "#/definitions/strings"}
commonLabels: {}
# Annotations of the nodes' pods.
# @schema {"$ref": "#/definitions/strings"}
podAnnotations: {}
# Priority class of the nodes' pods.
priorityClassName: ""
# On OpenShift, remove the three ids with `--set podSecurityContext.runAsUser=null` and so on.
podSecurityContext: {"runAsNonRoot": true, "runAsUser": 65532, "runAsGroup": 65532, "fsGroup": 65532, "fsGroupChangePolicy": "OnRootMismatch", "seccompProfile": {"type": "RuntimeDefault"}}
# For every container of the chart.
securityContext: {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}}
# Further variables of all nodes.
# @schema {"$ref": "#/definitions/variables"}
extraEnv: []
# Further volumes of the nodes' pods.
# @schema {"$ref": "#/definitions/objects"}
extraVolumes: []
# Their mounts in the nodes' containers.
# @schema {"$ref": "#/definitions/objects"}
extraVolumeMounts: []
# Further init containers and sidecars of the nodes' pods. They start first.
# @schema {"$ref": "#/definitions/objects"}
extraInitContainers: []
# Further resources, as maps or strings. Templates in them are expanded.
# @schema {"items": {"type": ["object", "string"]}}
extraManifests: []
