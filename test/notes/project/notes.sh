#!/bin/sh
# The web application, a CGI program. A query string is stored as a note. It answers with the notes that Postgres has,
# and with their number as Redis has counted them.
export PGCONNECT_TIMEOUT=2
sql() { echo "$1" | psql "$DATABASE_URL" -qtAX -v ON_ERROR_STOP=1 -v note="$QUERY_STRING"; }
redis() { timeout 2 redis-cli -e -h "$REDIS_HOST" "$@"; }
answer() {
  [ -z "$QUERY_STRING" ] || { sql "INSERT INTO notes (note) VALUES (:'note')" && redis incr notes >/dev/null; } || return
  sql 'SELECT note FROM notes ORDER BY id' && redis incrby notes 0
}
if body=$(answer 2>&1); then status='200 OK'; else status='503 Service Unavailable'; fi
printf 'Status: %s\r\nContent-Type: text/plain\r\n\r\n%s\n' "$status" "$body"
