// Package daemon is what the processes of a machine's peer and the commands beside them agree on: who uses the
// data directory, and how systemd hears that the peer is ready. It is small, so that a witness can use it.
package daemon

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Lock makes sure that one daemon uses the data directory. crashed: the last one that did
// has not unlocked it; it was killed, or the power went.
func Lock(dir string) (unlock func(), crashed bool, err error) { return lock(dir, 100) }

func lock(dir string, tries int) (unlock func(), crashed bool, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, false, fmt.Errorf("make data directory: %w", err)
	}
	path := filepath.Join(dir, "rookery.pid")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, false, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			pid, err := Running(dir)
			if err != nil {
				return nil, false, err
			}
			if pid == 0 && tries > 0 { // the last one ends just now, or somebody looks whether one runs
				time.Sleep(20 * time.Millisecond)
				return lock(dir, tries-1)
			}
			return nil, false, fmt.Errorf("this machine's peer runs already (process %d); `rookery status` shows how it is", pid)
		}
		return nil, false, fmt.Errorf("lock %s: %w", path, err)
	}
	if info, err := f.Stat(); err == nil && info.Size() > 0 {
		crashed = true
	}
	if err := errors.Join(f.Truncate(0), writeAt(f, strconv.Itoa(os.Getpid()))); err != nil {
		f.Close()
		return nil, false, err
	}
	return func() {
		_ = f.Truncate(0) // what is left in it makes the next start look more closely
		f.Close()
	}, crashed, nil
}

func writeAt(f *os.File, text string) error {
	_, err := f.WriteAt([]byte(text), 0)
	return err
}

// Running returns the process id of the daemon on this machine; 0 if none runs.
func Running(dir string) (int, error) {
	f, err := os.Open(filepath.Join(dir, "rookery.pid"))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); err == nil {
		return 0, nil // nobody holds it
	} else if !errors.Is(err, unix.EWOULDBLOCK) {
		return 0, err
	}
	text := make([]byte, 20)
	n, err := f.ReadAt(text, 0)
	if n == 0 && errors.Is(err, io.EOF) {
		return 0, nil // it ends just now
	}
	if n == 0 {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(text[:n])))
}
