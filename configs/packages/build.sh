#!/usr/bin/env bash
# Makes the .deb, the .rpm and a plain archive for one architecture, in bin/packages.
#   build.sh ARCH VERSION LDFLAGS     ARCH is Go's: amd64, arm64 or arm (which is armv7)
set -euo pipefail
cd "$(dirname "$0")/../.."
arch=$1 version=$2 stamp=$3
out=$PWD/bin/packages
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
mkdir -p "$out"

export GOARCH=$arch GOARM=7
# These are in the program, and those of this machine's architecture must stay where they are.
replace=
for carrier in kubectl delivery witness trial guard wireguard internal/dockersocket internal/filetools internal/mount internal/passkey; do
  program=${carrier#internal/}
  flags='-s -w' source=./cmd/$program
  case $program in kubectl | delivery) flags=$stamp ;; passkey) source=./cmd/$carrier ;; esac
  go build -ldflags "$flags" -o "$stage/$program" "$source"
  zstd -q -12 "$stage/$program"
  replace+="${replace:+, }\"$PWD/cmd/rookery/$carrier/$program.zst\": \"$stage/$program.zst\""
done
echo "{\"Replace\": {$replace}}" >"$stage/overlay.json"
go build -overlay "$stage/overlay.json" -ldflags "$stamp" -o "$stage/rookery" ./cmd/rookery
go build -ldflags '-s -w' -o "$stage/hello" ./configs/samples/hello
sed 's,/usr/local/bin/,/usr/bin/,' configs/rookery.service >"$stage/rookery.service"
unset GOARCH GOARM

bin/lab image --arch "$arch" --name localhost/hello:1 --name localhost/hello:2 --entrypoint /hello --file "/hello=$stage/hello" "$stage/hello.tar"
gzip -n9 "$stage/hello.tar"

# What the program says about itself is the same everywhere: this machine's writes it down.
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct 2>/dev/null || date +%s) bin/rookery man "$stage/man"
gzip -n9 "$stage"/man/*
for shell in bash zsh fish; do bin/rookery completion $shell >"$stage/completion.$shell"; done

export ARCH=$arch PACKAGE_VERSION=$version STAGE=$stage
[ "$arch" != arm ] || ARCH=arm7
for kind in deb rpm; do
  bin/nfpm package --config configs/packages/nfpm.yaml --packager $kind --target "$out"
done
mkdir "$stage/rookery-$version"
cp -r "$stage"/{rookery,rookery.service,man,completion.*,hello.tar.gz} configs/rookery.yaml configs/podman-log.conf configs/samples/hello.yaml LICENSE README.md CHANGELOG.md "$stage/rookery-$version"
tar -C "$stage" --owner 0 --group 0 -czf "$out/rookery-$version-linux-$arch.tar.gz" "rookery-$version"
