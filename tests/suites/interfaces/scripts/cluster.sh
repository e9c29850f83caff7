# shellcheck shell=bash
# The state of a cluster, its tables, and the tools for its operator.
# shellcheck source=tests/suites/interfaces/scripts/prelude.sh
source "$(dirname "$0")/prelude.sh"

record ottla cluster upgrade status -o json
record ottla cluster upgrade plan -o json
record ottla cluster upgrade plan --json
record ottla cluster upgrade finalize --yes -o json

ottla topic create orders --partitions 1 --config ottla.iceberg.mode=key_value --config ottla.iceberg.lag.ms=1000
seq 3 | ottla topic produce orders

record ottla cluster status -o json
record ottla cluster nodes -o json
record ottla cluster zones -o json
record ottla cluster test -o json
record ottla cluster events -o json
record ottla cluster events on -o json
record ottla debug log-level ottla_broker=debug --for 5m -o json
record ottla debug log-level --reset -o json
record ottla debug bundle -o json

record ottla bench produce --rate 20 --partitions 1 --producers 1 --duration 1s -o json
record ottla bench consume --rate 20 --partitions 1 --producers 1 --duration 1s -o json
record ottla bench end-to-end --rate 20 --partitions 1 --duration 1s -o json
eventually record ottla cluster cost --by namespace -o json

eventually prints '"rows": 3' ottla table describe orders -o json
record ottla table list -o json
record ottla table describe orders -o json
record ottla table drop orders --yes -o json

ottla merge pause
eventually prints job_paused ottla doctor -o json
OR_STATUS=10 record ottla doctor -o json
OR_STATUS=10 record ottla cluster health -o json
ottla merge resume

record ottla node list -o json
record ottla node forget 1 --dry-run -o json
record ottla node drain 1 --dry-run -o json
record ottla node undrain 1 -o json
