# shellcheck shell=bash
# Uses every feature once more, and checks that each has the work of all earlier rounds. ROUND counts from 1.
# shellcheck source=tests/suites/interfaces/scripts/prelude.sh
source "$(dirname "$0")/../interfaces/scripts/prelude.sh"

# Succeeds if a topic has one record for each round, in their order.
has_rounds() { # topic flags...
  ottla topic consume "$@" --exit >rounds.txt && seq "$ROUND" | diff - rounds.txt >&2
}

if [ "$ROUND" = 1 ]; then
  ottla cluster events on
  at_source ottla topic create events --partitions 1
  ottla apply -f - <<EOF
topics:
  - {name: carts, partitions: 1}
  - {name: sales, partitions: 1, configs: {ottla.iceberg.mode: key_value, ottla.iceberg.lag.ms: 1000}}
  - {name: clicks, partitions: 1, configs: {ottla.partitions.max: 4, ottla.partitions.target.records.per.second: 5000}}
links:
  - {name: east, source: ["$SOURCE"]}
pipelines:
  - {name: shop, source: carts, stages: [{name: price, partitions: 1, timeout: 1h, outputs: [total]}]}
namespaces:
  - {name: red, topics: [{name: orders, partitions: 1}]}
EOF
  ottla alias create feed orders --from red
fi

echo "$ROUND" | at_source ottla topic produce events
echo "$ROUND" | ottla topic produce sales
echo "$ROUND" | ottla topic produce carts
echo "$ROUND" | ottla topic produce orders --namespace red

has_rounds feed
# The test has appended this round's record through the REST API.
has_rounds lines
prints importer ottla source list
prints "source +$ROUND " ottla source describe importer

echo '"int"' >id.avsc
ottla schema register "round-$ROUND" --file id.avsc
prints round-1 ottla schema list

ottla cut create "round-$ROUND" --topic sales
prints sales ottla cut describe round-1

ottla topic consume pipeline.shop.price.tasks --count "$ROUND" | tail -n 1 |
  sed 's/.*"task":"\([^"]*\)".*/{"task": "\1", "outputs": {"total": 1}}/' |
  ottla topic produce pipeline.shop.price.results
eventually prints "\"completed\": $ROUND\b" ottla pipeline describe shop -o json
ottla pipeline pause shop
ottla pipeline resume shop
prints shop ottla pipeline list

eventually has_rounds events
eventually ottla link verify east
ottla link pause east
ottla link resume east
eventually prints east ottla link list

eventually prints "\"rows\": $ROUND\b" ottla table describe sales -o json
prints sales ottla table list

prints "round-$ROUND" ottla topic consume __ottla_events --exit
prints ottla_ ottla topic consume __ottla_metrics --from end --count 1

ottla export >state.yaml
prints '"items": \[\]' ottla apply -f state.yaml --prune --dry-run -o json
eventually ottla doctor
