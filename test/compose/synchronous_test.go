package compose

import "testing"

// A live folder becomes synchronous without an outage for a program that has a file open, and stays a folder.
func TestASynchronousFolder(t *testing.T) {
	r := sleepers(t, "synchronous")
	r.write("compose.yaml", "x-rookery: {synchronous: false}\n"+writerFile)
	r.prelude += openFilePrelude + `
await() { for ((end = SECONDS + 120; SECONDS < end; )); do "$@" && return; sleep 0.2 3>&-; done; echo "timed out: $*"; false; }
says() { { rookery status 2>&1 || :; } | grep "$1" >/dev/null; }
journaled() { findmnt -no FSTYPE "$PWD/data" | tail -1 | grep -qx fuse.rookery-journal && cat data/first >/dev/null 2>&1; }
direct() { test "$(stat -fc %T data)" = btrfs; }
serves() { app 'echo $$ >>/data/second; sync /data/second' 2>/dev/null; }`
	do := func(script string) string {
		t.Helper()
		out, err := r.do(script)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	do(`c up -d; quietly rookery volumes move ./data h1; bound; await serves; app 'touch /dev/shm/same'
sed -i 1d compose.yaml; rookery compose up -d >/dev/null 2>&1 # the default restarts nothing
await says 'is not synchronous, so it would wait for h1'; app 'test -e /dev/shm/same'
exec 3>>data/open
rookery compose up -d --force-recreate >said 2>&1 3>&-; grep 'does not survive.*is not synchronous' said # nor does it keep a pod from starting
await serves; app 'touch /dev/shm/same'
if rookery volumes synchronous ./data on --timeout 2s 3>&- >/dev/null 2>&1; then false; fi
await says "keeps its volume from becoming synchronous.*bash ($$)" 3>&-
app 'test -e /dev/shm/same'
exec 3>&-
quietly rookery volumes synchronous ./data on; await journaled; await serves`)
	do(`quietly rookery volumes synchronous ./data off; c stop; await direct; c start
rookery -n synchronous annotate pvc --all rookery.io/synchronous-
c stop; c start; await journaled; await serves`)

	if err := cluster.KillJournal(t.Context(), "h1"); err != nil {
		t.Fatal(err)
	}
	out := do(`await serves; await journaled; echo host >>data/second; sync data/second; app 'grep host /data/second'
c down; if findmnt "$PWD/data"; then false; fi; cat data/first; echo "kept: $(grep -c host data/second)"`)
	contains(t, out, "first")
	contains(t, out, "kept: 1")
}
