# shellcheck shell=bash
# Schemas, namespaces, access, pipelines and profiles.
# shellcheck source=tests/suites/interfaces/scripts/prelude.sh
source "$(dirname "$0")/prelude.sh"

echo "syntax = 'proto3'; message Money { int64 cents = 1; }" >money.proto
echo "syntax = 'proto3'; message Money { string cents = 1; }" >other.proto
echo "syntax = 'proto3'; import 'money.proto'; message Invoice { Money sum = 1; }" >invoice.proto
record ottla schema register money --file money.proto --compatibility FULL -o json
ottla schema register invoices-value --file invoice.proto --reference money.proto=money:1
record ottla schema list -o json
record ottla schema list invoices-value -o json
record ottla schema get invoices-value -o json
OR_STATUS=1 record ottla schema check money --file other.proto -o json
record ottla schema compatibility money -o json
at_source ottla schema register money --file other.proto
OR_STATUS=3 record ottla schema import --from "$SOURCE_REGISTRY" --dry-run -o json
record ottla schema delete invoices-value --yes -o json

record ottla namespace create shop --limit partitions=500 -o json
ottla topic create carts --namespace shop
ottla topic create prices
record ottla alias create shared prices --from default --namespace shop -o json
record ottla alias list --namespace shop -o json
record ottla namespace alter shop --set stored.bytes=100GiB -o json
record ottla namespace list -o json
record ottla namespace describe shop -o json
record ottla alias delete shared --namespace shop --yes -o json
record ottla namespace delete shop --yes -o json

echo alice-secret >alice.password
record ottla user create alice --new-password-file alice.password -o json
record ottla acl create --allow-principal alice --operation write --topic prices -o json
record ottla quota set --name user=alice --default client-id producer_byte_rate=10MiB -o json
record ottla user alter alice --new-password-file alice.password -o json
record ottla user list -o json
record ottla user describe alice -o json
record ottla acl list -o json
record ottla acl check --principal alice --operation write --topic prices -o json
record ottla quota list -o json
record ottla quota delete --name user=alice --default client-id -o json
record ottla acl delete --principal alice --yes -o json
record ottla user revoke alice -o json
record ottla user delete alice --yes -o json

ottla apply -f - <<<'pipelines: [{name: billing, source: prices, stages: [{name: price, outputs: [total]}]}]'
seq 3 | ottla topic produce prices
ottla topic consume pipeline.billing.price.tasks --count 3 |
  sed -e '/"instance":"0-2-/s/.*"task":"\([^"]*\)".*/{"task": "\1", "outputs": {"total": 1}}/' \
    -e 's/.*"task":"\([^"]*\)".*/{"task": "\1", "error": "no price", "retry": false}/' |
  ottla topic produce pipeline.billing.price.results
eventually prints '2 failed, 1 completed' ottla pipeline describe billing
record ottla pipeline list -o json
record ottla pipeline describe billing -o json
record ottla pipeline instances billing --state failed -o json
record ottla pipeline instances billing 0-1 -o json
record ottla pipeline retry billing 0-1 -o json
record ottla pipeline fail billing 0-1 -o json
record ottla pipeline rerun billing 0-2 -o json
record ottla pipeline discard billing --yes -o json
record ottla pipeline pause billing -o json
record ottla pipeline resume billing -o json
record ottla pipeline delete billing --yes -o json

record ottla profile create dev -b "$OTTLA_BOOTSTRAP" --admin "$OTTLA_ADMIN" --user alice --password-file alice.password -o json
record ottla profile use dev -o json
record ottla profile list -o json
record ottla profile describe dev -o json
record ottla profile delete dev -o json
