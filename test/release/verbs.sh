#!/usr/bin/env bash
# Adds the verbs and flags in a program's help to testdata/verbs.txt. TestCommandsOfMessagesExist holds later programs
# to them. Those of kubectl and Helm are left out.
#   verbs.sh PROGRAM
set -euo pipefail
export LC_ALL=C
program=$1 list=$(dirname "$0")/testdata/verbs.txt

walk() {
  local help
  help=$("$program" "$@" --help | sed -n '/^Usage:/,$p')
  sed -nE 's/^  ((-\w), | {4})(--[a-z0-9-]+).*/\2 \3/p' <<<"$help" | xargs -r printf '%s=X\n' | sort -u | xargs echo "$@"
  sed -nE '/^  (rookery|kubectl|helm|help) /d; s/^  ([a-z][a-z-]*) +[A-Z].*/\1/p' <<<"$help" |
    while read -r verb; do walk "$@" "$verb"; done
}
walk | sort -u -o "$list" - "$list"
