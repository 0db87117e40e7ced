#!/bin/sh
# The cluster's state stays in /var/lib/rookery, also when the package is purged: it may be the last copy.
set -e
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  if systemctl is-active -q systemd-logind; then systemctl kill -s HUP systemd-logind; fi
fi
