#!/usr/bin/env bash
# Says once more what has failed in the tiers that test/run.sh has run: the last words of each test, and then the tiers.
# The tests that needed a second try are listed, also if all has passed.
# In a whole run they are thousands of lines apart, and a CI service may keep only the end.
#   recap.sh [DIRECTORY]
set -euo pipefail
cd "$(dirname "$0")/.."
shopt -s nullglob
results=${1:-bin/tests}
failed=("$results"/*.failed)
for mark in "${failed[@]}"; do
  bin/gotestsum --format none --hide-summary=skipped --raw-command -- cat "${mark%.failed}.json" |
    awk 'function flush() { for (i = n > 40 ? n - 40 : 0; i < n; i++) print substr(line[i], 1, 240); n = shown = 0 }
         /^=== / { flush(); print; retry = 0; next }
         / Retry #1 / { retry = 1 } # of a walk, only the error of its first try
         /^ +[0-9]+(\) \[| failed)/ { retry = 0 }
         retry || /attachment #|Error Context: |\.png$/ { next }
         { gsub(/(─)+/, "") }
         !/^        / { shown = 0 } # of a long message only the beginning: a dump of events would push out the failure
         NF && shown++ < 8 { line[n++] = $0 } END { flush() }'
done
for list in "$results"/*.again; do
  sed "s/^/=== needed a second try, in $(basename "$list" .again): /" "$list"
done
[ ${#failed[@]} = 0 ] || echo "=== the tiers that have failed:" $(basename -s .failed "${failed[@]}")
