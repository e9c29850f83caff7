# shellcheck shell=bash
# A relay that runs.
# shellcheck source=tests/suites/interfaces/scripts/prelude.sh
source "$(dirname "$0")/prelude.sh"

record ottla outbox check --database "$DATABASE_URL" -o json
record ottla outbox status --database "$DATABASE_URL" -o json
