#!/bin/sh
# $1 is "upgrade" (deb) or 1 (rpm) when a newer package takes the place of this one: then the peer runs on.
set -e
case "${1:-}" in upgrade|1) exit 0 ;; esac
if [ -d /run/systemd/system ]; then systemctl disable --now rookery.service || true; fi
# Nobody would look after its pods, and others run them by now.
rookery down --folders --yes || echo 'Some pods of this machine may still run: see `podman pod ps`. If a folder is named above,
install the package again: its data is kept.' >&2
