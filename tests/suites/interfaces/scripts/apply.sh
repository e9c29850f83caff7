# shellcheck shell=bash
# Two plans with every kind of resource: the first creates them, and the second changes and prunes them.
# shellcheck source=tests/suites/interfaces/scripts/prelude.sh
source "$(dirname "$0")/prelude.sh"

echo alice-secret >alice.password
cat >first.yaml <<EOF
events: true
topics:
  - {name: payments, partitions: 2, configs: {retention.ms: 7d}}
  - {name: bills}
  - {name: old}
users:
  - {name: alice, passwordFile: alice.password}
  - {name: old, passwordFile: alice.password}
acls:
  - {principal: alice, resourceType: topic, resourceName: payments, operations: [read, write]}
quotas:
  - {user: alice, clientId: till, limits: {producer_byte_rate: 10MiB}}
  - {default: [user], limits: {consumer_byte_rate: 50MiB}}
  - {ip: 127.0.0.9, limits: {connection_creation_rate: 100}}
schemas:
  - {subject: money, compatibility: FULL, schema: "syntax = 'proto3'; message Money { int64 cents = 1; }"}
  - subject: payments-value
    schema: "syntax = 'proto3'; import 'money.proto'; message Payment { Money sum = 1; }"
    references: [{name: money.proto, subject: money}]
links:
  - name: declared
    source: ["$SOURCE"]
    topics: [logs.*]
    excludeTopics: [logs.debug]
    groups: [readers.*]
    excludeGroups: [readers.test]
    prefix: far.
    rate: 10MiB
pipelines:
  - name: billing
    source: payments
    eventTypes: [paid]
    start: latest
    format: string
    maxRunning: 100
    stages:
      - {name: price, outputs: [total], retries: 7, backoff: 2s, maxBackoff: 2m, timeout: 30s, partitions: 2}
      - {name: reserve}
      - {name: bill, after: [reserve], dependencies: [price.total], outputs: [{name: invoice, topic: bills}]}
aliases:
  - {name: receipts, topic: payments}
namespaces:
  - name: shop
    limits: {partitions: 500}
    topics: [{name: carts, partitions: 1}]
    aliases: [{name: shared, topic: payments, from: default}]
    users: [{name: sam, passwordFile: alice.password}]
    acls: [{principal: sam, resourceType: topic, resourceName: carts, operations: [read]}]
    quotas: [{user: sam, limits: {producer_byte_rate: 1MiB}}]
    schemas: [{subject: carts-value, schema: '"string"'}]
    pipelines: [{name: checkout, source: carts, stages: [{name: pay}]}]
  - {name: old}
EOF
record ottla apply -f first.yaml --dry-run -o json
cp recorded.json first-plan.json
record ottla apply -f first.yaml -o json
record ottla export -o json

cat >second.yaml <<EOF
events: false
topics:
  - {name: payments, partitions: 3, configs: {retention.ms: 8d}}
users:
  - {name: alice, passwordFile: alice.password, iterations: 8192}
acls:
  - {principal: alice, resourceType: topic, resourceName: payments, operations: [read]}
quotas:
  - {user: alice, clientId: till, limits: {producer_byte_rate: 20MiB}}
schemas:
  - {subject: money, compatibility: NONE, schema: "syntax = 'proto3'; message Money { int64 cents = 1; string unit = 2; }"}
links:
  - {name: declared, source: ["$SOURCE"], topics: [logs.*], prefix: far., rate: 20MiB}
pipelines:
  - {name: billing, source: payments, start: latest, format: string, stages: [{name: price, outputs: [total], partitions: 2}]}
aliases: []
namespaces:
  - {name: shop, limits: {partitions: 600}, pipelines: []}
EOF
record ottla apply -f second.yaml --prune --dry-run -o json
cp recorded.json second-plan.json
