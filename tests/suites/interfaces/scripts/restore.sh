# shellcheck shell=bash
# Restores of the cluster of storage.sh, whose node has stopped.
# shellcheck source=tests/suites/interfaces/scripts/prelude.sh
source "$(dirname "$0")/prelude.sh"

unset OTTLA_ADMIN OTTLA_BOOTSTRAP
record ottla controller restore --from "$STORE" --without-missing --dry-run -o json
record ottla controller restore --from "$STORE" --at 0s --without-missing --object-store "$STORE-copy" --data-dir copy -o json
record ottla controller restore --object-store "$STORE" --data-dir restored --without-missing -o json
