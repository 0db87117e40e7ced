package btrfs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// standby is a shell that outlives this process, and then runs [Config.Settle]. It waits for a line on a pipe, which the
// kernel closes however the process ends. A shell takes about 100 kB, and needs no systemd.
type standby struct {
	command []string // nil: there is to be none
	dir     string
	pipe    *os.File
	job     job
}

// standbyScript gets the program as an open file, because an upgrade may replace its path. The directory is not among
// its arguments, so that `pkill -f rookery` spares it.
const standbyScript = `read -r dismissed || exec /proc/self/fd/3 "$@" "$POOL"`

// ensure starts the shell, unless it runs.
func (s *standby) ensure() error {
	if s.command == nil || s.job.running() {
		return nil
	}
	s.dismiss()
	if err := s.start(); err != nil {
		return fmt.Errorf("start the shell that shrinks the pool if the daemon is killed: %w", err)
	}
	return nil
}

func (s *standby) start() error {
	program, err := os.Open(s.command[0])
	if err != nil {
		return err
	}
	defer program.Close()
	dir, err := filepath.Abs(s.dir)
	if err != nil {
		return err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()
	cmd := exec.Command("/bin/sh", append([]string{"-c", standbyScript, "pool-standby"}, s.command[1:]...)...)
	cmd.Dir, cmd.Env = "/", append(os.Environ(), "POOL="+dir)
	cmd.Stdin, cmd.Stderr, cmd.ExtraFiles = r, os.Stderr, []*os.File{program}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // what ends the daemon's session does not end it
	if err := cmd.Start(); err != nil {
		return errors.Join(err, w.Close())
	}
	s.pipe = w
	s.job.start(func() { _ = cmd.Wait() }) // however it ends, ensure starts another
	return nil
}

// dismiss ends the shell, which runs nothing then.
func (s *standby) dismiss() {
	if s.pipe != nil {
		_, _ = s.pipe.WriteString("\n") // it fails only if the shell has ended
		s.pipe.Close()
		s.pipe = nil
		s.job.wait()
	}
}

// Settle does for the pool in a Config's Dir what [Store.Close] would have done, had its process not been killed: it
// leaves the file system no more than is allocated for it. It does nothing to a pool that is not mounted. If the next
// process has opened the store already, that makes the pool larger again within seconds.
func Settle(dir string) (err error) {
	p := newPool(dir)
	p.top = Top(dir)
	const attempts = 30 // a balance may have to end, or a writer has just taken another chunk
	for range attempts {
		if err = p.shrinkToAllocated(); !errors.Is(err, errBusy) && !errors.Is(err, unix.ENOSPC) {
			break
		}
		time.Sleep(time.Second)
	}
	if err != nil {
		return fmt.Errorf("shrink %s to what is allocated: %w: keep its disk from filling up until the daemon runs again",
			p.image, err)
	}
	return nil
}

func (p *pool) shrinkToAllocated() error {
	var top unix.Stat_t
	unknown := unix.Stat(p.top, &top)
	if mounted, err := isMount(p.top); err != nil || unknown != nil || !mounted {
		return errors.Join(unknown, err)
	}
	p.mounted = top.Dev
	return p.withFiles(func(f imageFiles) error {
		all, unread := chunksOf(f.top)
		size, err := reservation(p.image, all)
		if err := errors.Join(unread, err); err != nil {
			return err
		}
		if err := f.resize(size, size); err != nil {
			return err
		}
		return whole(f.image, size)
	})
}

// reservation is that of an elastic image: what it has on the disk, and at least its chunks.
func reservation(image string, all chunks) (int64, error) {
	has, err := allocatedTo(image)
	return max(has>>20<<20, all.end), err
}
