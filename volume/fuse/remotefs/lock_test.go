package remotefs

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

func TestFlock(t *testing.T) {
	p := &peer{dir: t.TempDir()}
	sh(t, mounted(t, p), "V="+p.dir+`
refused() { ! "$@"; }
flock f sh -c "! flock -n $V/f true && ! flock -sn f true"
exec 3<$V/f; flock -s 3; flock -sn f true; refused flock -w 0.05 f true
flock f true & flock -u 3; wait $!`)
}

func TestLockEndsWithItsSession(t *testing.T) {
	p := &peer{dir: t.TempDir()}
	dir := mounted(t, p)
	files := map[error]*os.File{}
	for want, last := range map[error]int16{unix.EIO: unix.F_RDLCK, nil: unix.F_UNLCK} {
		f, err := os.CreateTemp(dir, "")
		must(t, err)
		defer f.Close()
		for _, kind := range []int16{unix.F_WRLCK, last} {
			must(t, unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: kind, Start: 5, Len: 1}))
		}
		files[want] = f
	}
	p.goOn(t, mountwire.Ended, p.dir)
	for want, f := range files {
		if _, err := f.WriteString("1"); !errors.Is(err, want) {
			t.Errorf("the write gives %v, want %v", err, want)
		}
		must(t, os.WriteFile(f.Name(), []byte("opened again"), 0))
	}
}

func TestSQLiteBesideAPod(t *testing.T) {
	if err := exec.Command("python3", "-c", "import sqlite3").Run(); err != nil {
		t.Skipf("this needs python3 with sqlite3: %v", err)
	}
	p := &peer{dir: t.TempDir()}
	sh(t, mounted(t, p), "python3 - "+p.dir+` <<END
import sqlite3, sys
def connect(dir):
    db = sqlite3.connect(dir + "/db", timeout=0, isolation_level=None)
    db.execute("pragma synchronous=off")
    return lambda sql: db.execute(sql).fetchall()
def refused(run, sql, why):
    try: run(sql)
    except sqlite3.OperationalError as e: assert why in str(e), e
    else: assert False, sql
pod, host = connect(sys.argv[1]), connect(".")
pod("create table t(x)")
for i, (one, other) in enumerate([(pod, host), (host, pod)] * 10):
    one("begin immediate"); one("insert into t values(randomblob(3000))")
    refused(other, "delete from t", "locked")
    assert other("select count(*) from t") == [(i,)]
    one("commit")
pod("pragma journal_mode=wal"); pod("insert into t values(1)")
refused(host, "delete from t", "readonly")
assert host("select count(*) from t") == [(21,)]
pod("insert into t values(2)")
assert host("select count(*) from t") == [(22,)]
del host, one, other
assert pod("select count(*) from t") + pod("pragma integrity_check") == [(22,), ("ok",)]
END`)
}

func TestADatabaseThatIsMountedAloneIsNotOpenedBesideItsLog(t *testing.T) {
	p := &peer{dir: t.TempDir()}
	dir := mounted(t, p)
	for name, version := range map[string]string{"journal": "\x01", "wal": "\x02"} {
		f, err := os.Create(p.dir + "/" + name)
		must(t, err)
		defer f.Close()
		_, err = f.WriteString("SQLite format 3\x00\x10\x00" + version)
		must(t, errors.Join(err, f.Truncate(4096)))
		point := t.TempDir() + "/db"
		must(t, os.WriteFile(point, nil, 0o644))
		_, err = new(Group).Mount(mountwire.Job{Dir: point, File: name}, p.dial, slog.New(slog.DiscardHandler))
		must(t, err)
		t.Cleanup(func() { must(t, unix.Unmount(point, unix.MNT_DETACH)) })
		sh(t, dir, "true <>"+point)
		must(t, unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK, Start: 1<<30 + 2, Len: 510}))
		sh(t, dir, "cp "+point+" copy")
		out, _ := exec.Command("bash", "-c", "LC_ALL=C; true <>"+point).CombinedOutput()
		if refused := bytes.Contains(out, []byte("Is a directory")); refused != (name == "wal") {
			t.Errorf("opening the database in %s mode gives %q", name, out)
		}
	}
}
