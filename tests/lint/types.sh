#!/usr/bin/env bash
# Checks the JSDoc types of the console's source with tsc, except in the files of untyped.txt.
set -euo pipefail
cd "$(dirname "$0")/../.."

# A node serves the files of all crates from one folder, and their imports rely on that.
rm -rf target/lint/console
mkdir -p target/lint
for folder in crates/admin/console crates/*/*/console; do cp -R "$folder" target/lint/; done

report=$(.tools/bin/tsc --project tests/lint --pretty false) && exit 0
[ -n "$report" ] || exit 1
# tsc also checks imported files, so the older ones cannot be excluded. An error is `FILE(LINE,COLUMN): ...`, followed by
# indented lines.
awk -F '(' '
  NR == FNR { untyped[$0]; next }
  !/^ / { is_ignored = $1 in untyped }
  !is_ignored { print; failed = 1 }
  END { exit failed }
' tests/lint/untyped.txt - <<<"$report"
