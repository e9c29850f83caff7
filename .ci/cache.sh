#!/usr/bin/env bash
# Keeps compiled third-party crates between the CI runs of one machine, beside the caches of Go and Maven.
#
#   cache.sh restore    into a clone without target/
#   cache.sh save       after the builds
#
# Ottla's own crates are never kept, and Cargo's fingerprints decide whether a restored crate is current. So a change of
# Cargo.lock or of a profile compiles only the crates that it affects. A run without the cache only takes longer.
set -euo pipefail
shopt -s nullglob
cd "$(dirname "$0")/.."
archive=${XDG_CACHE_HOME:-$HOME/.cache}/ottla-ci/dependencies.tar
# Another compiler can use nothing of it.
key=$(rustc -vV | cksum)
# Builds of other versions and profiles accumulate. A cache of this size starts anew.
size_max=12G

case ${1:-} in
  restore)
    if [ -e target ] || [ "$(cat "$archive.key" 2>/dev/null)" != "$key" ]; then exit 0; fi
    if [ -n "$(find "$archive" -size "+$size_max")" ]; then exit 0; fi
    if tar -xf "$archive"; then echo "cache: restored the dependencies"; else rm -rf target .tools/rskafka; fi
    ;;
  save)
    mkdir -p "$(dirname "$archive")"
    trap 'rm -f "$archive.$$"' EXIT
    # Cargo compares the times of files, whose fractions only this format keeps.
    printf '%s\n' {target/debug,.tools/rskafka/debug}/build/* |
      grep -vE 'ottla|client-rskafka|kafka-tests' | tar --format=posix -cf "$archive.$$" --files-from=-
    mv "$archive.$$" "$archive"
    echo "$key" >"$archive.key"
    ;;
  *) echo "usage: $0 restore | save" >&2 && exit 2 ;;
esac
