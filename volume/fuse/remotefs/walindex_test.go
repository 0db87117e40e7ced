package remotefs

import (
	"os/exec"
	"testing"
	"time"
)

// besideService runs a script in a mount whose volume $V has the database db in WAL mode. service starts sqlite3 there,
// with its input on descriptor 3.
func besideService(t *testing.T, script string) {
	p := &peer{dir: t.TempDir(), latency: time.Millisecond}
	dir := mounted(t, p)
	if _, err := exec.LookPath("sqlite3"); err != nil {
		t.Skipf("this needs sqlite3: %v", err)
	}
	sh(t, dir, "V="+p.dir+` T=`+t.TempDir()+`
sqlite3 $V/db 'pragma journal_mode=wal; create table t(x); insert into t values(1), (2), (3)'
service() { mkfifo $T/in $T/out; sqlite3 -bail $V/db <$T/in >$T/out & exec 3>$T/in 4<$T/out; }
run() { echo "$1; select 'done';" >&3; read -r answer <&4; }
rows() { for flag in -batch -readonly; do test $(sqlite3 $flag db .dump | grep -c ^INSERT) = $1; done; }
`+script)
}

func TestADumpOfADatabaseInWALModeHasAllRows(t *testing.T) {
	besideService(t, `
rows 3 # without a service
sqlite3 $V/db 'insert into t values(4)'; rows 4
service; run 'insert into t values(5)'; rows 5
run 'insert into t values(6)'; rows 6
sqlite3 db ".backup $T/copy"; test $(sqlite3 $T/copy 'select count(*) from t') = 6
if sqlite3 db 'delete from t'; then false; fi
kill -9 $!; wait $! || true; rows 6 # only the log has the last two`)
}

func TestAReaderKeepsItsSnapshotAndBlocksNoWrite(t *testing.T) {
	besideService(t, `
service; run 'select 1 from t where 0'
export V; echo 'sqlite3 -bail $V/db "update t set x = x + 1; pragma wal_checkpoint; update t set x = x + 1" >&2' >$T/write
for sum in 6 12 18; do
  test "$(sqlite3 db begin 'select count(*) from sqlite_master' ".system sh $T/write" 'select sum(x) from t' | xargs)" = "1 $sum"
done
rows 3; exec 3>&-; wait $!; test $(sqlite3 $V/db 'select sum(x) from t') = 24`)
}

// Each commit keeps the sum, and changes two pages. The service checkpoints and restarts its log meanwhile.
func TestADumpBesideABusyServiceIsConsistent(t *testing.T) {
	besideService(t, `
service; run 'pragma synchronous=off; create table u(x); insert into u values(0)'
run 'pragma wal_autocheckpoint=200'
(set +x; while echo 'begin; update t set x = x + 1; update u set x = x - 3; commit;'; do sleep 0.002; done) >&3 &
trap "kill $!" EXIT
for i in {1..8}; do
  sqlite3 db .dump >$T/dump
  test "$(sqlite3 :memory: ".read $T/dump" 'select sum(x) + (select x from u) from t')" = 6
done
kill -0 $! # the service has met no error, and still reads`)
}

func TestSnapshotIsIntact(t *testing.T) {
	head := func(changes map[int]byte) []byte {
		b := make([]byte, indexHeadSize)
		b[maxFrameAt] = 10
		for at, value := range changes {
			b[at] = value
		}
		return b
	}
	for what, tt := range map[string]struct {
		changes map[int]byte
		want    bool
	}{
		"a later commit":              {map[int]byte{maxFrameAt: 12}, true},
		"a checkpoint up to it":       {map[int]byte{backfilledAt: 10, attemptAt: 10}, true},
		"a checkpoint beyond it":      {map[int]byte{maxFrameAt: 12, backfilledAt: 12}, false},
		"an unfinished one beyond it": {map[int]byte{maxFrameAt: 12, attemptAt: 12}, false},
		"a restart of the log":        {map[int]byte{saltAt: 1}, false},
	} {
		if got := snapshotIsIntact(head(nil), head(tt.changes)); got != tt.want {
			t.Errorf("after %s: got %v", what, got)
		}
	}
}
