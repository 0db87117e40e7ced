#!/bin/sh
# $1 is "upgrade" (deb) or 1 (rpm) when a newer package takes the place of this one: then the peer runs on.
set -e
case "${1:-}" in upgrade|failed-upgrade|1) exit 0 ;; esac
enabled='' active=''
if [ -d /run/systemd/system ]; then
  if systemctl is-enabled --quiet rookery.service; then enabled=yes; fi
  if systemctl is-active --quiet rookery.service; then active=yes; fi
  systemctl disable --now rookery.service || true
fi
# Nobody would look after its pods, and others run them by now.
status=0
rookery down --folders --yes || status=$?
case $status in
0) ;;
3) echo 'Some pods of this machine may still run: see `podman pod ps`.' >&2 ;;
*) # Without the program, nothing could give a live folder its files back.
  echo 'Rookery is not removed, because live folders may lack their files. Remove the cause above, and repeat this.' >&2
  if [ -n "$enabled" ]; then systemctl enable rookery.service; fi
  if [ -n "$active" ]; then systemctl start --no-block rookery.service; fi
  exit 1 ;;
esac
