#!/usr/bin/env bash
# Fails if the last `make test test-extended` has started more lab clusters than CI may. A new one has to replace another: most tests
# fit into test/sim, or on a cluster that is there already.
set -euo pipefail
cd "$(dirname "$0")/.."
most=34
labs=$(for tier in main upgrade labs console labs-debian13; do
  [ ! -f "bin/tests/$tier.starts" ] || sort -u "bin/tests/$tier.starts" | sed "s/^/$tier: /" # a second try counts once
done)
count=$(grep -c . <<<"$labs" || true)
echo "=== $count lab clusters were started, of at most $most"
if (( count > most )); then
  echo "$labs"
  exit 1
fi
