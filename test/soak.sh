#!/usr/bin/env bash
# Runs targets of the Makefile in their long form, one after the other, and sums them up. `make soak` calls it.
#   soak.sh I/N PART...     runs every Nth part, from the Ith on
# A part's verdict is kept for this state of the source, so the next call continues with the part that was stopped.
# A failure is kept too: calling again must not make it pass.
set -euo pipefail
cd "$(dirname "$0")/.."
if ! [[ $1 =~ ^([1-9][0-9]*)/([1-9][0-9]*)$ ]] || ((BASH_REMATCH[1] > BASH_REMATCH[2])); then
  echo "SHARD is '$1': give I/N, with I from 1 to N" >&2; exit 2
fi
shift
parts=()
for ((i = BASH_REMATCH[1]; i <= $#; i += BASH_REMATCH[2])); do parts+=("${!i}"); done
[ ${#parts[@]} != 0 ] || { echo 'PARTS and SHARD select nothing: `make -n soak` ends with all parts' >&2; exit 2; }

source=$({ git rev-parse 'HEAD^{tree}' && git diff --binary HEAD; } | sha256sum | cut -c1-12)
state=$PWD/bin/soak/$source
trap 'echo "=== soak: stopped; the same command continues" >&2; exit 130' INT TERM HUP
for part in "${parts[@]}"; do
  results=$state/$part
  [ ! -s "$results/verdict" ] || continue
  echo "=== soak: $part"
  mkdir -p "$results"
  verdict=failed
  short=
  [ "$part" != unit-race ] || short=-short # with the detector, the long simulation of volumes alone takes hours
  # A part that had lost data or panicked before it was stopped does not begin again.
  if ! grep -qs '"Output":"panic: ' "$results"/*.json && RESULTS=$results make -k "$part" SHORT=$short 2>&1 | tee "$results/log"; then
    verdict=passed
  fi
  echo $verdict >"$results/verdict"
done

code=0
for part in "${parts[@]}"; do
  test/recap.sh "$state/$part"
  verdict=$(<"$state/$part/verdict")
  echo "=== soak: $part has $verdict"
  [ "$verdict" = passed ] || code=1
done
echo "=== soak: the logs are in $state; delete a part's directory to run it again"
exit $code
