package compose

import (
	"context"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// Each writer numbers its writes, and notes in NAME.acks those that have succeeded. One keeps its file open. The other
// opens it in a child, so it goes on even if the pause catches that child with the file open, and the failover ends it.
const hostWriters = `
cp "$(command -v bash)" keeps-open
writer() { (setsid "$1" -c "$3; until test -e stop; do ((++n)); $4 && echo \$n >>$2.acks; sleep 0.1 3>&-; done" || :
  touch $2.ended) >/dev/null 2>&1 </dev/null & }
writer ./keeps-open open 'exec 3>>data/open' 'echo $n >&3'
writer bash anew : '(echo $n >>data/anew)'
await test -s open.acks -a -s anew.acks`

// A cut-off peer's folder acknowledges no write from its pause on, unless the volume that has failed over gets it.
func TestACutOffFolderTakesNoWrites(t *testing.T) {
	r := sleepers(t, "unplugged")
	r.write("compose.yaml", writerFile)
	r.prelude += openFilePrelude + `
await() { for ((end = SECONDS + 180; SECONDS < end; )); do "$@" && return; sleep 0.2; done; echo "timed out: $*"; false; }
says() { { rookery status 2>&1 || :; } | grep "$1" >/dev/null; }
refuses() { ! mkdir data/probe$((++probes)); }
writes_on() { test "$(wc -l <anew.acks)" -gt $(($(wc -l <anew.paused) + 3)); }`
	do := func(script string) string {
		t.Helper()
		out, err := r.do(script)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	defer r.write("stop", "")
	do(`c up -d; quietly rookery volumes move ./data h1; bound` + hostWriters)
	r.settle(false)

	if err := cluster.Cut(t.Context(), "h1"); err != nil {
		t.Fatal(err)
	}
	heal := func() {
		if err := cluster.Heal(context.WithoutCancel(t.Context()), "h1"); err != nil {
			t.Fatal(err)
		}
		cluster.AllReady(t, labtest.Patience)
	}
	defer heal()
	do(`await says 'are paused: .*keeps-open'; await refuses; cp open.acks open.paused; cp anew.acks anew.paused`)
	labtest.Shows(t, cluster.Lab, labtest.Patience, "h2",
		"rookery -n unplugged get pods --field-selector=spec.nodeName!=h1", "Running")
	contains(t, do(`cat data/first`), "first")
	// One write of each may have been done, and not yet noted.
	if late := do(`for w in open anew; do tail -n +$(($(wc -l <$w.paused) + 2)) $w.acks; done`); late != "" {
		labtest.Lost(t, "the folder has acknowledged these writes during its pause:\n%s", late)
	}

	heal()
	do(`await test -e open.ended; await writes_on; touch stop; await test -e anew.ended`)
	const missing = `for w in open anew; do touch data/$w
  tail -n +$(($(wc -l <$w.paused) + 2)) $w.acks | { grep -vxFf data/$w || :; }; done`
	if lost := do(missing); lost != "" {
		labtest.Lost(t, "the volume lacks these writes, which were acknowledged after the pause began:\n%s", lost)
	}
}
