#!/bin/sh
# A peer that runs gets the new program; one that was never started is not started: it may have to join a cluster.
set -e
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  # logind rereads its configuration.
  if systemctl is-active -q systemd-logind; then systemctl kill -s HUP systemd-logind; fi
  systemctl enable --now podman.socket
  # A Podman that was started without our drop-in logs each request. Its containers outlive it.
  if grep -qs log-level=info "/proc/$(systemctl show --value --property=MainPID podman.service)/cmdline"; then
    systemctl try-restart podman.service
  fi
  systemctl try-restart rookery.service
fi
if [ ! -d /var/lib/rookery/pki ]; then
  cat <<'END'
Rookery is installed. On the first machine:      systemctl enable --now rookery
On each further one: `rookery token create` on the first prints what to type. Then: rookery status
END
fi
