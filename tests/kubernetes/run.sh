#!/usr/bin/env bash
# Starts a Kubernetes, runs scenario.py with the image and the chart in dist/, and ends everything.
# A failed run leaves its logs in target/kubernetes/logs. With KEEP=1 the cluster stays, for `cluster.sh WORK run`.
set -euo pipefail
cd "$(dirname "$0")/../.."
tools=$(realpath -m "${OTTLA_TOOLS:-.tools}") work=$PWD/target/kubernetes
cluster() { tests/kubernetes/cluster.sh "$work" "$@"; }
skip() {
  mkdir -p "$tools/skipped"
  echo "Skipped: the tests on Kubernetes, because ${1#cluster.sh: }" | tee "$tools/skipped/kubernetes"
  exit 0
}

reason=$(cluster check 2>&1) || skip "$reason"
needed=(kubernetes helm deploy-tests versitygw go)
tests/tools/install.sh "${needed[@]}"
for tool in "${needed[@]}"; do [ ! -f "$tools/missing/$tool" ] || skip "$tool is missing"; done

make dist
cluster down
rm -rf "$work"
[ -n "${KEEP:-}" ] || trap 'cluster down' EXIT
cluster up dist/ottla-*.oci.tar
echo "kubernetes: three nodes are up after $SECONDS s"
cluster run PYTHONPATH=tests/deploy "$tools/deploy-tests/bin/python" -Bu tests/kubernetes/scenario.py "$work" "$@"
echo "kubernetes: passed in $SECONDS s"
