package btrfs

import (
	"bufio"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// helperRole makes the test program a daemon, or what its standby runs. It returns if the arguments ask for neither.
func helperRole(args []string) {
	var err error
	switch {
	case len(args) == 2 && args[0] == "daemon":
		_, err = Open(Config{Dir: args[1], Log: slog.Default(), Reserve: 200 * mib, Settle: []string{"/proc/self/exe", "settle"}})
		if err == nil {
			fmt.Println("open")
			time.Sleep(time.Hour)
		}
	case len(args) == 2 && args[0] == "settle":
		err = Settle(args[1])
	default:
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// The disk fills up after kill -9, and then a pod fills its volume.
func TestAKilledDaemonLeavesNoSparsePart(t *testing.T) {
	s, cfg := elasticPool(t, 8*gib)
	path := made(t, s, "a", 0)
	check(t, s.Close())
	daemon := exec.Command("/proc/self/exe", "daemon", cfg.Dir)
	daemon.Stderr = os.Stderr
	said, err := daemon.StdoutPipe()
	check(t, err, daemon.Start())
	_, err = bufio.NewReader(said).ReadString('\n')
	shown := df(t, path)
	check(t, err, daemon.Process.Kill())
	if err := daemon.Wait(); err == nil || shown < 6*gib {
		t.Fatalf("the daemon has shown %d MiB, and ended with %v", shown>>20, err)
	}
	soon(t, "the pool shows only what it has", func() bool { return df(t, path) < 2*gib })
	for _, dir := range []string{cfg.Dir, path} {
		if dir == path {
			check(t, allocate(path, "large", df(t, path)-32*mib), file(filepath.Join(path, "last"), 16<<20))
		}
		if err := fillUp(dir); !errors.Is(err, unix.ENOSPC) {
			t.Fatal(err)
		}
	}
	failed, err := s.Errors()
	if check(t, err, s.Sync()); failed > 0 {
		t.Errorf("%d writes have failed", failed)
	}
}

func TestNoSparsePartWithoutAStandby(t *testing.T) {
	s, cfg := elasticPool(t, 8*gib)
	check(t, s.Close())
	cfg.Settle = []string{filepath.Join(t.TempDir(), "missing")}
	s = openEagerly(t, cfg)
	if shown := df(t, s.top); shown > 2*gib || !errors.Is(s.ResizeErr(), os.ErrNotExist) {
		t.Errorf("df shows %d MiB: %v", shown>>20, s.ResizeErr())
	}
}

func TestAStandbyIsReplacedAndDismissed(t *testing.T) {
	script := filepath.Join(t.TempDir(), "settle") // not the shell itself: BusyBox goes by the name that it is called by
	check(t, os.WriteFile(script, []byte("#!/bin/sh\necho >>\"$1\"\n"), 0o700))
	s := standby{command: []string{script}, dir: filepath.Join(t.TempDir(), "runs")}
	check(t, s.ensure(), s.pipe.Close())
	s.job.wait()
	if check(t, s.ensure()); !s.job.running() {
		t.Error("no other one is started")
	}
	s.dismiss()
	if runs, err := os.ReadFile(s.dir); len(runs) != 1 {
		t.Errorf("the command has run %d times: %v", len(runs), err)
	}
}
