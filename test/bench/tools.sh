#!/usr/bin/env bash
# Gets what the groups "proxy" and "mount" need and the machine lacks: wrk, sshfs, Debian's nginx, which is unpacked into bin/
# because installing it would start a server, and conda-forge's Traefik, if there is micromamba. The bench names what cannot be had.
set -uo pipefail
lacks() { echo "$1 cannot be had: $2" >&2; }

for program in wrk sshfs; do
  command -v $program >/dev/null ||
    { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $program >/dev/null; } ||
    lacks $program "put it on PATH"
done

if [ ! -e bin/nginx ] && ! command -v nginx >/dev/null; then
  scratch=$(mktemp -d)
  (cd "$scratch" && apt-get download -qq nginx && dpkg -x nginx_*.deb nginx) && mv "$scratch/nginx" bin/nginx ||
    lacks nginx "run \`apt-get update\`, or put it on PATH"
  rm -rf "$scratch"
fi

if [ ! -x bin/traefik/bin/traefik ] && ! command -v traefik >/dev/null; then
  { command -v micromamba >/dev/null && micromamba create -q -y -p "$PWD/bin/traefik" -c conda-forge traefik=3.7.1; } ||
    lacks Traefik "put it or micromamba on PATH"
fi
