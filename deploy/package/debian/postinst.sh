#!/bin/sh
# The service is neither started nor restarted. A first start fixes the node's cluster, and the nodes of a
# cluster must restart one at a time.
set -e
[ "$1" = configure ] || exit 0
getent passwd ottla >/dev/null ||
  useradd --system --user-group --home-dir /var/lib/ottla --no-create-home --shell /usr/sbin/nologin ottla
[ -e /var/lib/ottla ] || install -d -m 700 -o ottla -g ottla /var/lib/ottla
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
if [ -z "$2" ]; then
  echo "Review /etc/ottla/ottla.toml, then run: systemctl enable --now ottla"
else
  echo "To run the new version: systemctl restart ottla, on one node at a time"
fi
