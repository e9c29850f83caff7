#!/usr/bin/env bash
# Lists the tests that were skipped or failed since the last call. Prints nothing when every test passed.
#
# tests/src/isolation.rs writes .tools/skipped/TEST with one line per reason, and .tools/failed/TEST with the error.
set -euo pipefail
cd "$(dirname "$0")/../.."
tools=${OTTLA_TOOLS:-.tools}
shopt -s nullglob

skipped=("$tools"/skipped/*)
if [ ${#skipped[@]} -gt 0 ]; then
  printf '\nSkipped tests: %d\n' ${#skipped[@]}
  sort -u "${skipped[@]}" | while IFS= read -r reason; do
    printf '\n%s\n' "$reason"
    grep -lFx -e "$reason" "${skipped[@]}" | sed 's|.*/|  |'
  done
  rm "${skipped[@]}"
fi

for record in "$tools"/failed/*; do
  printf '\nFailed: %s\n' "${record##*/}"
  sed -E 's/^(.{0,400}).*/  \1/' "$record"
  rm "$record"
done
