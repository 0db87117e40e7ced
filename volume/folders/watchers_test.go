package folders

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

func TestStatusNamesProgramsThatWatchFormerFiles(t *testing.T) {
	privileged.Require(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	top := t.TempDir()
	path := filepath.Join(top, "data")
	check(cmp.Or(unix.Mount("tmpfs", top, "tmpfs", 0, ""), os.MkdirAll(path+"/sub", 0o755)))
	t.Cleanup(func() { check(unix.Unmount(top, unix.MNT_DETACH)) })
	r := newRecord(folder.Machine(t.TempDir()), folder.Entry{Namespace: "app", Claim: "data", Path: path})
	want := func(when string, named bool) {
		t.Helper()
		check(r.trackWatchers())
		problems := (&outcome{Entry: r.Entry, watchers: r.StaleWatchers}).problems("h1")
		if slices.ContainsFunc(problems, func(p adminwire.Problem) bool { return strings.Contains(p.What, "sleep (") }) != named {
			t.Fatalf("%s: the problems are %v", when, problems)
		}
	}

	group, err := unix.InotifyInit1(unix.IN_CLOEXEC)
	check(err)
	program := exec.Command("sleep", "infinity")
	program.ExtraFiles = []*os.File{os.NewFile(uintptr(group), "inotify")}
	defer program.ExtraFiles[0].Close()
	check(program.Start())
	stop := func() { _, _ = program.Process.Kill(), program.Wait() } // it may have been stopped already
	defer stop()
	watch := func(dir string) {
		_, err := unix.InotifyAddWatch(group, dir, unix.IN_CREATE)
		check(err)
	}

	watch(path + "/sub")
	want("before up", false)
	check(cmp.Or(at(r, place.cover), unix.Mount("volume", path, "tmpfs", 0, ""), r.enter(covered)))
	want("after up", true)
	watch(path)
	want("with a new watch", false)
	check(unix.Mount("returned", path, "tmpfs", 0, ""))
	want("after a move", true)
	stop()
	want("after the program has ended", false)
}
