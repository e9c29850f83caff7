#!/usr/bin/env bash
# Makes an authority, one certificate for all nodes, and a password, for compose.secure.yaml.
# Another run renews the certificate, and keeps the rest. Usage: make-secrets.sh [FOLDER]
set -euo pipefail
umask 077
folder=${1:-$(dirname "$0")/secrets}
mkdir -p "$folder/node"
cd "$folder"

key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)
# The authority's key stays outside the folder that nodes mount.
[ -e ca.key ] || openssl req -x509 "${key[@]}" -days 3650 -subj "/CN=Ottla example CA" -keyout ca.key -out node/ca.crt
[ -e node/password ] || openssl rand -hex 16 >node/password
openssl req "${key[@]}" -subj /CN=ottla -keyout node/node.key |
  openssl x509 -req -days 365 -CA node/ca.crt -CAkey ca.key -CAserial ca.srl -CAcreateserial -out node/node.crt \
    -extfile <(printf 'subjectAltName=DNS:localhost,DNS:broker-a,DNS:broker-b,DNS:broker-c,IP:127.0.0.1\nextendedKeyUsage=serverAuth\n')
# The image's user must read these. On this machine, the folder above them keeps other users out.
chmod 700 .
chmod -R a+rX node
