#!/usr/bin/env bash
# Prints the version: the newest of CHANGELOG.md; what is not a tagged release has the number of its commit and its name
# behind that, so that later ones sort later: 0.2.0+412.1a2b3c4d.
set -euo pipefail
cd "$(dirname "$0")/.."
version=$(sed -n 's/^## \([0-9][0-9.]*\).*/\1/p' CHANGELOG.md | head -1)
if tag=$(git describe --tags --exact-match --dirty 2>/dev/null) && [ "$tag" = "v$version" ]; then
  echo "$version"
elif commit=$(git describe --always --abbrev=8 --dirty=.dirty --exclude '*' 2>/dev/null); then
  echo "$version+$(git rev-list --count HEAD).$commit"
else
  echo "$version"
fi
