#!/usr/bin/env bash
# Lays out the files of the image: the binary, the C library of this Debian system, and Mozilla's authorities.
# `make dist` and the Dockerfile both use it. Usage: image-root.sh BINARY FOLDER
set -euo pipefail
umask 022
binary=$1 root=$2 here=$(dirname "$0")

install -D -m 755 "$binary" "$root/usr/local/bin/ottla"
strip --keep-section=.gnu_debuglink "$root/usr/local/bin/ottla"
for library in $(ldd "$binary" | grep -o '/[^ ]*'); do install -D -m 755 "$library" "$root$library"; done

# Not the system's bundle, which also has the authorities that an administrator has added.
authorities=(/usr/share/ca-certificates/mozilla/*.crt)
[ -e "${authorities[0]}" ] || { echo "image-root.sh: the image needs Debian's package ca-certificates" >&2 && exit 1; }
mkdir -p "$root"/{etc/ssl/certs,ottla-data,tmp,var/lib/dpkg/status.d}
awk 1 "${authorities[@]}" >"$root/etc/ssl/certs/ca-certificates.crt"
chmod 1777 "$root/tmp"

# Scanners find the versions of these packages as in other images without a package manager.
install -m 644 /etc/os-release "$root/etc/"
for package in "libc6:$(dpkg --print-architecture)" ca-certificates; do
  dpkg-query --status "$package" >"$root/var/lib/dpkg/status.d/${package%:*}"
  install -D -m 644 -t "$root/usr/share/doc/${package%:*}" "/usr/share/doc/${package%:*}/copyright"
done
install -D -m 644 "$here/../../LICENSE" "$root/usr/share/doc/ottla/copyright"
install -D -m 644 -t "$root/usr/share/ottla" "$here/../monitoring/alerts.yaml"
install -D -m 644 -t "$root/usr/share/ottla/docs/operations" "$here/../../docs/operations/runbooks.md"
install -D -m 644 "$here/image.toml" "$root/etc/ottla/image.toml"
printf 'root:x:0:0::/:\nottla:x:65532:65532::/tmp:\n' >"$root/etc/passwd"
printf 'root:x:0:\nottla:x:65532:\n' >"$root/etc/group"
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
