#!/usr/bin/env bash
# Makes the .deb, the .rpm, a plain archive and the SBOM for one architecture. One commit always gives the same bytes.
#   build.sh ARCH VERSION LDFLAGS DIRECTORY     ARCH is Go's: amd64, arm64 or arm (which is armv7)
set -euo pipefail
cd "$(dirname "$0")/../.."
arch=$1 version=$2 stamp=$3 out=$4
commit=$(git rev-parse HEAD 2>/dev/null || echo "v$version")
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct 2>/dev/null || date +%s)
export SOURCE_DATE_EPOCH TZ=UTC LC_ALL=C
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
doc=$stage/doc
mkdir -p "$out" "$doc"

export GOARCH=$arch GOARM=7 GOARM64=v8.0 GOAMD64=v1
# These are in the program, and those of this machine's architecture must stay where they are.
replace='' programs=(./cmd/rookery ./configs/samples/hello)
for program in kubectl delivery witness trial guard wireguard dockersocket filetools mount passkey; do
  flags='-s -w' source=./cmd/$program
  case $program in kubectl | delivery) flags=$stamp ;; esac
  go build -ldflags "$flags" -o "$stage/$program" "$source"
  zstd -q -12 "$stage/$program"
  programs+=("$source")
  replace+="${replace:+, }\"$PWD/cmd/rookery/embedded/programs/$program.zst\": \"$stage/$program.zst\""
done
echo "{\"Replace\": {$replace}}" >"$stage/overlay.json"
go build -overlay "$stage/overlay.json" -ldflags "$stamp" -o "$stage/rookery" ./cmd/rookery
go build -ldflags '-s -w' -o "$stage/hello" ./configs/samples/hello
sed 's,/usr/local/bin/,/usr/bin/,' configs/rookery.service >"$stage/rookery.service"
configs/packages/notices.sh "$doc" "$version" "${programs[@]}"
unset GOARCH GOARM

bin/lab image --arch "$arch" --name localhost/hello:1 --name localhost/hello:2 --entrypoint /hello --file "/hello=$stage/hello" "$doc/hello.tar"
gzip -n9 "$doc/hello.tar"

# The manual. A link to what is not in the package leads to this commit in the repository.
cp -r docs ./*.md LICENSE configs/samples/hello.yaml "$doc"
grep -roP --include='*.md' '\]\(\K[\w./-]+(?=[#)])' docs ./*.md | while IFS=: read -r page link; do
  target=$(realpath -e --relative-to=. "${page%/*}/$link")
  [ -e "$doc/$target" ] || sed -i "s,]($link\([#)]\),](https://$(go list -m)/blob/$commit/$target\1,g" "$doc/$page"
done

# What the program says about itself is the same everywhere: this machine's writes it down.
bin/rookery man "$stage/man"
gzip -n9 "$stage"/man/*
for shell in bash zsh fish; do bin/rookery completion $shell >"$stage/completion.$shell"; done

cp configs/rookery.yaml configs/podman-log.conf configs/logind.conf "$stage"
chmod -R u=rwX,go=rX,a-s "$stage"/*
find "$stage" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +

export ARCH=$arch PACKAGE_VERSION=$version STAGE=$stage
[ "$arch" != arm ] || ARCH=arm7
for kind in deb rpm; do
  bin/nfpm package --config configs/packages/nfpm.yaml --packager $kind --target "$out"
done
cp "$doc/sbom.cdx.json" "$out/rookery-$version-linux-$arch.cdx.json"
mv "$stage"/{rookery,rookery.service,rookery.yaml,podman-log.conf,logind.conf,man,completion.*} "$doc"
mv "$doc" "$stage/rookery-$version"
tar -C "$stage" --format=gnu --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=root:0 --group=root:0 -c "rookery-$version" |
  gzip -n >"$out/rookery-$version-linux-$arch.tar.gz"
