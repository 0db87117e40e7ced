package disk

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

func TestProbeOnExt4(t *testing.T) {
	privileged.Require(t)
	dir := t.TempDir()
	sh := func(script string) {
		t.Helper()
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	sh("truncate -s 16M image; mkfs.ext4 -q image; mkdir m; mount -o loop image m; echo data >m/file; touch -d 2020-01-01 m/file m")
	defer sh("umount -l m")
	file, folder := Place{Path: filepath.Join(dir, "m/file"), Required: true, Grows: true}, Place{Path: filepath.Join(dir, "m")}
	finds := func(p Place, want string) {
		t.Helper()
		got := Probe("it", func() []Place { return []Place{p} }).Check().Cause
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: %q, want %q", p.Path, got, want)
		}
	}
	for _, p := range []Place{file, folder} {
		finds(p, "")
		if info, err := os.Stat(p.Path); err != nil || info.ModTime().Year() != 2020 {
			t.Errorf("the probe has changed %s: %v", p.Path, err)
		}
	}
	probe := Probe("it", func() []Place { return []Place{file} })
	probe.Check()
	sh("fsfreeze -f m")
	excuse := probe.Excuse()
	if sh("fsfreeze -u m"); !strings.Contains(excuse, "is frozen") {
		t.Errorf("the excuse of a frozen file system: %q", excuse)
	}
	finds(Place{Path: file.Path + "2"}, "")
	finds(Place{Path: file.Path + "2", Required: true}, "is missing")
	sh("for i in 1 2 3; do cat /dev/zero >>m/filler || sync -f m; done")
	finds(file, "is full")
	sh("rm m/filler; mount -o remount,ro m")
	finds(file, "is read-only")
	finds(folder, "is read-only")
	sh("mount -o remount,rw m")
	finds(file, "")
	sh("mount -o remount,abort m || true")
	finds(file, "the disk with it") // kernels differ in the error
}

func TestBusyIsNotStuck(t *testing.T) {
	var d device
	for _, step := range []struct {
		why   string
		now   queue
		stuck bool
	}{
		{"idle", queue{}, false},
		{"a write waits", queue{{false, "1"}, {true, "1"}}, false},
		{"writes complete", queue{{true, "1"}, {true, "2"}}, false},
		{"and starve a read", queue{{true, "1"}, {true, "3"}}, false},
		{"only reads complete", queue{{true, "2"}, {true, "3"}}, true},
		{"a read waits", queue{{true, "2"}, {false, "4"}}, false},
		{"and nothing completes", queue{{true, "2"}, {false, "4"}}, true},
	} {
		if got := d.stuck(step.now); got != step.stuck {
			t.Errorf("%s: stuck is %t", step.why, got)
		}
	}
}
