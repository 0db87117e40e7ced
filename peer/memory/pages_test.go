package memory

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestForgetProgram(t *testing.T) {
	before := residentFiles(t)
	if err := ForgetProgram(); err != nil {
		t.Fatal(err)
	}
	after := residentFiles(t) // and so this program still runs
	if after >= before {
		t.Errorf("%d kB of files are resident, %d before", after, before)
	}
}

// What is mapped of a file does not add up.
func TestBound(t *testing.T) {
	path := filepath.Join(t.TempDir(), "large")
	const size = 64 << 20
	if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	data, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(data)
	sum := 0
	for i := 0; i < size; i += 4096 {
		sum += int(data[i])
	}
	if kB := residentFiles(t); kB < size>>10 {
		t.Fatalf("only %d kB of files are resident", kB)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- Bound(ctx, 32<<20) }()
	for deadline := time.Now().Add(20 * time.Second); residentFiles(t) >= size>>10; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d kB of files stay resident", residentFiles(t))
		}
	}
	cancel()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	if sum += int(data[size-1]); sum != 0 {
		t.Errorf("the file has changed: %d", sum)
	}
}

// residentFiles is how much of this process is mapped from files, in kB.
func residentFiles(t *testing.T) (kB int) {
	t.Helper()
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, ok := strings.Cut(string(status), "RssFile:")
	if !ok {
		t.Fatal("no RssFile in /proc/self/status")
	}
	if _, err := fmt.Sscan(rest, &kB); err != nil {
		t.Fatal(err)
	}
	return kB
}

// The log may have moved since it was looked for.
func TestGiveUpWhatHasMoved(t *testing.T) {
	other, err := unix.Mmap(-1, 0, 1<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		t.Fatal(err)
	}
	other[0] = 1
	from := uintptr(unsafe.Pointer(&other[0]))
	old := func(from, to uintptr, advice int) unix.Errno {
		if advice == unix.MADV_PAGEOUT {
			return unix.EINVAL
		}
		return madvise(from, to, advice)
	}
	for kernel, advise := range map[string]func(uintptr, uintptr, int) unix.Errno{"this": madvise, "Linux 5.3": old} {
		if err := giveUp(advise, from, from+1<<20, true); err != nil || other[0] != 1 {
			t.Errorf("%s: other memory in its place has %d: %v", kernel, other[0], err)
		}
	}
	if err := errors.Join(unix.Munmap(other), giveUp(madvise, from, from+1<<20, true)); err != nil {
		t.Error(err)
	}
}
