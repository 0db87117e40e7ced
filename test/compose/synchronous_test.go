package compose

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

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

// A user may not ask for `status`, so `up` and `volumes` have to say that a volume would not fail over.
func TestAUserHearsOfAVolumeThatWouldWait(t *testing.T) {
	labtest.Soak(t)
	p := newProject(t, "tenant", map[string]string{"compose.yaml": `x-rookery: {synchronous: false}
services: {app: {image: localhost/busybox:1, command: sleep 1d, stop_grace_period: 0s, volumes: ["data:/data"]}}
volumes: {data: }`})
	cluster.Must(t, "h1", "env", "-C", p.dir, "sh", "-ec", `rookery create namespace tenant
rookery -n tenant create rolebinding bob --clusterrole admin --user bob; rookery kubeconfig --user bob >../bob; sleep 1`)
	asBob := func(script string) string {
		return cluster.Must(t, "h1", "env", "-C", p.dir, "KUBECONFIG=../bob", "sh", "-ec", "exec 2>&1; "+script)
	}
	const waits = "is not synchronous"
	if out := asBob("rookery compose up -d"); strings.Contains(out, waits) {
		t.Errorf("an asynchronous volume is reported: %s", out)
	}
	contains(t, asBob("rookery volumes synchronous tenant/data default"), waits)
	contains(t, asBob("sed -i 1d compose.yaml; rookery compose up -d"), "does not survive", waits)
	contains(t, asBob("rookery -n tenant volumes"), waits)
}
