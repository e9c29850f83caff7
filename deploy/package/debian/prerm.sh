#!/bin/sh
# The user and /var/lib/ottla stay, also after a purge.
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then systemctl disable --now ottla; fi
