#!/usr/bin/env bash
# Lists the tests that were skipped since the last call, by reason. Prints nothing when every test ran.
#
# A skipped test leaves .tools/skipped/TEST, with one line per reason (tests/src/isolation.rs).
set -euo pipefail
cd "$(dirname "$0")/../.."
records=${OTTLA_TOOLS:-.tools}/skipped
[ -d "$records" ] || exit 0
cd "$records"
shopt -s nullglob
tests=(*)
[ ${#tests[@]} -gt 0 ] || exit 0

printf '\nSkipped tests: %d\n' ${#tests[@]}
sort -u "${tests[@]}" | while IFS= read -r reason; do
  printf '\n%s\n' "$reason"
  grep -lFx -e "$reason" "${tests[@]}" | sed 's/^/  /'
done
rm "${tests[@]}"
