#!/usr/bin/env bash
# Runs one tier of the tests and sums it up: what failed or was skipped, with its words, and the slowest 20.
#   run.sh NAME [--again] PACKAGE... -- GO-TEST-FLAG...
# --again, for labs, runs a test that failed once more by itself. If it passes then, the tier passes and
# recap.sh lists the test; a data race, a panic or lost data counts at the first try.
# The whole output is in NAME.json, in bin/tests or the directory $RESULTS.
set -euo pipefail
cd "$(dirname "$0")/.."
name=$1; shift
results=${RESULTS:-$PWD/bin/tests}
again=()
if [ "$1" = --again ]; then
  again=(--rerun-fails=1 --rerun-fails-run-root-test --rerun-fails-abort-on-data-race "--rerun-fails-report=$results/$name.again")
  shift
fi
packages=()
while [ "$1" != -- ]; do packages+=("$1"); shift; done
shift
linked=$PWD/bin/tests/linked
mkdir -p "$linked" "$results"
rm -rf "$results/$name".*
export ROOKERY_LAB_LOGS=$results/$name.logs ROOKERY_LAB_STARTS=$results/$name.starts
# Linkers and tests end before their memory matters; what runs in a lab has its own environment.
export GOGC=${GOGC:-300}
echo "=== $name"
code=0
# What go vet finds is for make check: here it would look through all that is linked.
bin/gotestsum --format "${FORMAT:-testname}" --format-hide-empty-pkg --jsonfile "$results/$name.json" \
  "${again[@]}" --packages "${packages[*]}" -- -vet=off -toolexec "'$PWD/test/keeplinked.sh' '$linked'" "$@" || code=$?
echo "=== $name: the slowest tests"
bin/gotestsum tool slowest --num 20 --threshold 1s --jsonfile "$results/$name.json" | cut -c1-150
# Playwright repeats the console's walks itself.
sed -n 's/.*"Output":".*\] › \(.*\) (retry #1).*/\1/p' "$results/$name.json" >>"$results/$name.again"
if [ -s "$results/$name.again" ]; then
  echo "=== $name: needed a second try; why is said above"
  cat "$results/$name.again"
fi
[ $code = 0 ] || touch "$results/$name.failed" # for recap.sh
if [ $code != 0 ] && [ -d "$ROOKERY_LAB_LOGS" ]; then
  tail -n +1 "$ROOKERY_LAB_LOGS"/* | tail -c 100000
fi
exit $code
