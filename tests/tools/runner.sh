#!/usr/bin/env bash
# Cargo's runner for unit tests and simulations. It records the time of each test for report.sh.
set -euo pipefail
record() {
  cd "$(dirname "$0")/../.."
  mkdir -p "${OTTLA_TOOLS:-.tools}/times"
  while IFS= read -r line || [ -n "$line" ]; do
    printf '%s\n' "$line"
    if [[ $line =~ ^test\ ([^ ]+).*\<([0-9]+)\.[0-9]+s\>$ ]]; then
      echo "${BASH_REMATCH[2]} $1 ${BASH_REMATCH[1]}" >&3
    fi
  done 3>>"${OTTLA_TOOLS:-.tools}/times/tests"
}
# The flag is unstable. Cargo itself must not see the variable that allows it, or it would compile again.
RUSTC_BOOTSTRAP=1 "$@" -Zunstable-options --report-time | record "$CARGO_PKG_NAME"
