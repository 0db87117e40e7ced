package btrfs

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

// ignoreFallocate makes fallocate succeed without any effect in this process, as it does on ZFS.
func ignoreFallocate(t *testing.T) {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FALLOCATE, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO}, // with errno 0
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC,
		uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		t.Fatalf("install a seccomp filter: %v", errno)
	}
}

// A volume that fills its pool gets ENOSPC, and the pool stays writable, although the disk reserves nothing.
func TestAFullPoolOnADiskThatReservesNothing(t *testing.T) {
	const child = "ROOKERY_TEST_NO_FALLOCATE"
	privileged.Require(t)
	t.Parallel()
	if os.Getenv(child) == "" { // a filter cannot be removed
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), child+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v:\n%s", err, out)
		}
		return
	}
	cfg := Config{Dir: disk(t, 1536*mib), Log: slog.New(slog.NewTextHandler(t.Output(), nil)), Reserve: 64 * mib}
	check(t, allocate(cfg.Dir, "other", 512*mib))
	created := openEagerly(t, cfg) // ZFS does extend the new image, which the filter would not
	if !canBeElastic(created.top) {
		t.Skip("this kernel has no setting for the size of chunks")
	}
	check(t, created.Close())
	ignoreFallocate(t)
	check(t, exec.Command("fstrim", created.top).Run())

	s := openEagerly(t, cfg)
	path := made(t, s, "a", 0)
	var err error
	for i := 0; err == nil; i++ {
		err = file(filepath.Join(path, fmt.Sprint(i)), 16<<20)
	}
	if !errors.Is(err, unix.ENOSPC) {
		t.Errorf("the last write failed with %v, want ENOSPC", err)
	}
	check(t, s.Sync(), os.Remove(filepath.Join(path, "0")), s.Sync())
	if failed, err := s.Errors(); err != nil || failed > 0 {
		t.Errorf("%d writes to the image have failed: %v", failed, err)
	}
}
