#!/usr/bin/env bash
# Runs each fuzz target that is below the directories, for that long. It fails if one did, after all have run.
#   fuzz.sh DURATION DIRECTORY...
set -uo pipefail
cd "$(dirname "$0")/.."
duration=$1; shift
said=$(mktemp)
trap 'rm -f "$said"' EXIT
failed=()
for target in $(grep -roP --include='*_test.go' '^func \KFuzz\w+' "$@" | sort); do
  echo "$target"
  go test -vet=off -run '^$' -fuzz "^${target#*:}\$" -fuzztime "$duration" -fuzzminimizetime 100x "$(dirname "$target")" | tee "$said" && continue
  # Go may take the end of -fuzztime for a failure: a race in internal/fuzz.CoordinateFuzzing. A real one says more.
  if [ "$(grep '^ ' "$said")" = '    context deadline exceeded' ]; then
    echo "$target: its time was over, and nothing was found"
  else
    failed+=("$target")
  fi
done
[ ${#failed[@]} = 0 ] || { printf 'failed: %s\n' "${failed[@]}" >&2; exit 1; }
