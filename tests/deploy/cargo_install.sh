#!/usr/bin/env bash
# Installs the last commit as docs/installing.md says, and serves a record with that binary.
set -euo pipefail
cd "$(dirname "$0")/../.."
checkout=$PWD
kcat=${OTTLA_TOOLS:-$checkout/.tools}/bin/kcat
tests/tools/install.sh kcat
folder=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server"; rm -rf "$folder"' EXIT
# A user is outside the checkout, and so has none of its Cargo configuration.
cd "$folder"
cargo install --locked --git "file://$checkout" --rev "$(git -C "$checkout" rev-parse HEAD)" \
  --root "$folder" --target-dir "$checkout/target/install" ottla

port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
bin/ottla server --kafka-listen "127.0.0.1:$port" --rpc-listen 127.0.0.1:0 --admin-listen 127.0.0.1:0 >server.log 2>&1 &
server=$!
for _ in $(seq 600); do
  if grep -q Ctrl-C server.log; then break; fi
  kill -0 "$server" || { cat server.log >&2 && exit 1; }
  sleep 0.1
done
echo installed | timeout 60 "$kcat" -b "127.0.0.1:$port" -P -t records -p 0
served=$(timeout 60 "$kcat" -b "127.0.0.1:$port" -C -t records -p 0 -e -q)
[ "$served" = installed ] || { echo "the installed binary has served '$served'" >&2 && exit 1; }
kill "$server"
wait "$server"
server=
echo "$(bin/ottla version | head -n 1) was installed, and has served a record"
