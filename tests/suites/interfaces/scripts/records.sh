# shellcheck shell=bash
# Topics and their readers. The test has made the topic payments, the group billing, a transaction and a source.
# shellcheck source=tests/suites/interfaces/scripts/prelude.sh
source "$(dirname "$0")/prelude.sh"

record ottla topic create orders --partitions 2 --config retention.ms=7d --config ottla.tag.team=shop -o json
printf 'a:1\nb:2\nc:3\n' | ottla topic produce orders --partition 0 --key-separator : --header trace=7
printf '\377:\376\n' | ottla topic produce orders --partition 1 --key-separator :
record ottla topic list -o json
record ottla topic describe orders -o json
record ottla topic alter orders --set retention.ms=8d -o json
record ottla topic add-partitions orders --total 3 -o json
record ottla topic consume orders --exit -o json

ottla topic create typed
echo '{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}' >order.avsc
ottla schema register typed-value --file order.avsc
echo '{"id": 1}' | ottla topic produce typed --encode
echo 'no schema' | ottla topic produce typed
record ottla topic consume typed --decode --exit -o json

record ottla group reset-offsets audit --topic orders --to earliest --create --yes -o json
record ottla group list -o json
record ottla group describe billing -o json
record ottla group lag -o json

# The list of clients has the rates of recent traffic, and the errors that a client keeps getting.
trap 'touch listed' EXIT
until [ -e listed ]; do echo more && sleep 0.2; done | ottla topic produce typed &
lists_a_failure() {
  ottla topic consume absent --exit || true
  prints '"failures": \[$' ottla client list -o json && grep -q '"inline"' printed.txt
}
eventually lists_a_failure
record ottla client list -o json
touch listed
wait

record ottla txn list -o json
record ottla txn describe billing-1 -o json

record ottla cut create monday --topic orders --topic payments --hold 2d -o json
record ottla topic describe orders --storage -o json
record ottla cut list -o json
record ottla cut describe monday -o json
record ottla cut describe monday --topic orders --spark
record ottla cut delete monday --yes -o json

record ottla source list -o json
record ottla source describe shop-db -o json

record ottla txn abort billing-1 --yes -o json
record ottla source delete shop-db --yes -o json
record ottla group delete audit --yes -o json
record ottla topic trim orders --partition 0 --to 1 --yes -o json
record ottla topic delete orders --yes -o json
