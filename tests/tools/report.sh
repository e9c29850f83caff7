#!/usr/bin/env bash
# Runs a command, and then reports its phases, its slowest tests, and those that were skipped or failed. Of nested calls, only
# the outermost reports.
#
#   .tools/times/phases   from phase.sh: elapsed, user and system seconds, exit status, name
#   .tools/times/tests    from runner.sh and tests/src/isolation.rs: seconds, package, name
set -uo pipefail
if [ -n "${OTTLA_TEST_REPORTED:-}" ]; then exec "$@"; fi
cd "$(dirname "$0")/../.." || exit
tools=${OTTLA_TOOLS:-.tools}
records=$tools/times
rm -rf "$records" "$tools/failed" "$tools/skipped"
OTTLA_TEST_REPORTED=1 tests/tools/phase.sh total "$@"
status=$?

if [ -s "$records/tests" ]; then
  printf '\nSlowest tests:\n'
  sort -rn "$records/tests" | awk 'NR <= 15 { printf "%6d s  %s  %s\n", $1, $2, $3 }'
fi
printf '\n%-24s %9s %9s\n' "Phases (they overlap)" elapsed CPU
awk '{ printf "  %-22s %7d s %7d s%s\n", $5, $1, $2 + $3, $4 ? "  FAILED" : "" }' "$records/phases"
tests/tools/summary.sh
exit $status
