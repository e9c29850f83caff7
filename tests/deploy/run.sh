#!/usr/bin/env bash
# Packages the release binary or that of OTTLA_BIN, and tests the packages and the chart. Arguments go to pytest.
set -euo pipefail
cd "$(dirname "$0")/../.."
tools=${OTTLA_TOOLS:-.tools}
skip() {
  mkdir -p "$tools/skipped"
  echo "Skipped: the tests of the packages and the chart, because $1 is missing" | tee "$tools/skipped/deploy"
  exit 0
}

[ "${CI:-}" = true ] || command -v dpkg-deb >/dev/null || skip dpkg-deb
tests/tools/install.sh helm promtool deploy-tests
for tool in helm promtool deploy-tests; do [ ! -f "$tools/missing/$tool" ] || skip "$tool"; done
deploy/package/dist.py "${OTTLA_BIN:-target/release/ottla}" dist
exec "$tools/deploy-tests/bin/python" -B -m pytest -q -rs -p no:cacheprovider tests/deploy "$@"
