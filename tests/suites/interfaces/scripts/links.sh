# shellcheck shell=bash
# Links. Each command has two forms of JSON.
# shellcheck source=tests/suites/interfaces/scripts/prelude.sh
source "$(dirname "$0")/prelude.sh"

for topic in orders refunds returns; do at_source ottla topic create $topic; done
seq 3 | at_source ottla topic produce orders
at_source ottla group reset-offsets billing --topic orders --to latest --create --yes

record ottla link plan --source "$SOURCE" -o json
record ottla link plan --source "$SOURCE" --json
record ottla link create east --source "$SOURCE" --rate 50MiB -o json
record ottla link create east --source "$SOURCE" --rate 50MiB --replace --json
ottla link status east --wait
eventually ottla link verify east
record ottla link list -o json
record ottla link list --json
record ottla link status east -o json
record ottla link status east --json
record ottla link verify east -o json
record ottla link verify east --json
record ottla link pause east -o json
record ottla link pause east --json
record ottla link resume east -o json
record ottla link resume east --json
record ottla link promote east --topic refunds --yes -o json
record ottla link promote east --topic returns --yes --json
record ottla link failover east --dry-run -o json
record ottla link failover east --yes --json

echo late | at_source ottla topic produce orders
here=$OTTLA_BOOTSTRAP
at_source record ottla link reverse back --source "$here" --topic orders -o json
at_source record ottla link reverse back --source "$here" --topic orders --yes --json
at_source record ottla link delete back --yes -o json
record ottla link delete east --yes --json
