package journalfs

import (
	"errors"
	"os"
	"os/exec"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

// submit writes a page with the kernel's asynchronous I/O, as MariaDB does.
func submit(fd int, page []byte) error {
	const pwrite = 1
	var context uintptr
	if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, 1, uintptr(unsafe.Pointer(&context)), 0); errno != 0 {
		return errno
	}
	block := &[8]uint64{2: pwrite | uint64(fd)<<32, 3: uint64(uintptr(unsafe.Pointer(&page[0]))), 4: uint64(len(page))} // struct iocb
	if _, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, context, 1, uintptr(unsafe.Pointer(&block))); errno != 0 {
		return errno
	}
	if _, _, errno := unix.Syscall(unix.SYS_IO_DESTROY, context, 0, 0); errno != 0 { // it waits for the write
		return errno
	}
	return nil
}

func TestEveryKindOfSyncWaitsForTheMirror(t *testing.T) {
	page := must(unix.Mmap(-1, 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS))
	defer func() { must(0, unix.Munmap(page)) }()
	copy(page, "synced")
	write := func(fd int) error { _, err := unix.Write(fd, page); return err }
	for name, c := range map[string]struct {
		flags int
		call  func(fd int) error
	}{
		"fsync":     {0, func(fd int) error { return errors.Join(write(fd), unix.Fsync(fd)) }},
		"fdatasync": {0, func(fd int) error { return errors.Join(write(fd), unix.Fdatasync(fd)) }},
		"O_SYNC":    {unix.O_SYNC, write},
		"O_DIRECT":  {unix.O_DSYNC | unix.O_DIRECT, write},
		"io_submit": {unix.O_DSYNC | unix.O_DIRECT, func(fd int) error { return submit(fd, page) }},
		"RWF_DSYNC": {0, func(fd int) error { _, err := unix.Pwritev2(fd, [][]byte{page}, 0, unix.RWF_DSYNC); return err }},
		"msync": {0, func(fd int) error {
			memory := must(unix.Mmap(fd, 0, len(page), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED))
			copy(memory, page)
			return errors.Join(unix.Msync(memory, unix.MS_SYNC), unix.Munmap(memory))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := serve(t)
			defer close(s.acknowledge)
			fd := must(unix.Open(s.mount+"/f", unix.O_CREAT|unix.O_RDWR|unix.O_CLOEXEC|c.flags, 0o600))
			defer unix.Close(fd)
			must(0, unix.Ftruncate(fd, int64(len(page))))
			returned := make(chan error, 1)
			go func() { returned <- c.call(fd) }()
			select {
			case err := <-returned:
				t.Fatalf("the call has returned without a barrier: %v", err)
			case s.acknowledge <- struct{}{}:
			}
			if err := <-returned; err != nil || string(must(os.ReadFile(s.replica+"/f"))) != string(page) {
				t.Errorf("the replay lacks the write: %v", err)
			}
		})
	}
}

func TestOnlyAFatalSignalEndsTheWaitOfASync(t *testing.T) {
	s := serve(t)
	defer close(s.acknowledge)
	cmd := exec.Command("dd", "if=/dev/zero", "of="+s.mount+"/f", "count=1", "conv=fsync") // it handles SIGUSR1
	must(0, cmd.Start())
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	poll.Until(t, 30*time.Second, "the write is replayed", func() bool {
		info, err := os.Stat(s.replica + "/f")
		return err == nil && info.Size() > 0
	})
	must(0, cmd.Process.Signal(unix.SIGUSR1))
	select {
	case err := <-ended:
		t.Fatalf("the sync has returned without its mirror: %v", err)
	case <-time.After(300 * time.Millisecond):
	}
	must(0, cmd.Process.Kill())
	select {
	case <-ended:
	case <-time.After(30 * time.Second):
		t.Error("the program cannot be killed")
	}
}
