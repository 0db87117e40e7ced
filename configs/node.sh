#!/usr/bin/env bash
# Puts Node.js into the directory given, unless PATH has one that is new enough for the console's tests and linters.
# Debian's is too old. It comes from conda-forge if there is micromamba, else from nodejs.org or NODEJS_ORG_MIRROR.
set -euo pipefail
major=26
dir=$(realpath -m "$1")

have=$(node -p 'parseInt(process.versions.node)' 2>/dev/null) || have=0
[ "$have" -ge $major ] && command -v npm >/dev/null && exit 0

echo "installing Node.js $major in $dir"
rm -rf "$dir"
if command -v micromamba >/dev/null; then
  micromamba create -q -y -p "$dir" -c conda-forge "nodejs=$major"
else
  from=${NODEJS_ORG_MIRROR:-https://nodejs.org/dist}/latest-v$major.x
  arch=$(dpkg --print-architecture)
  scratch=$(mktemp -d)
  trap 'rm -rf "$scratch"' EXIT
  cd "$scratch"
  curl -fsSL "$from/SHASUMS256.txt" | grep -- "-linux-${arch/amd64/x64}\.tar\.gz$" >sum ||
    { echo "$from offers no Node.js for $arch: put version $major or newer on PATH" >&2; exit 1; }
  read -r _ archive <sum
  curl -fsSLO "$from/$archive"
  sha256sum --quiet -c sum
  mkdir -p "$dir"
  tar xzf "$archive" -C "$dir" --strip-components=1 --no-same-owner
fi
echo 'module node' >"$dir/go.mod" # so that ./... does not walk through it
