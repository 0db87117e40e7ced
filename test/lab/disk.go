package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// StateDir is where a host's peer has its log and snapshots.
func (l *Lab) StateDir(host string) string { return l.path(host, "rookery", "raft") }

// mountSmallDisks comes before the hosts, so that the disks outlast their crashes.
func (l *Lab) mountSmallDisks() error {
	for _, h := range l.Peers() {
		dir := l.StateDir(h.Name)
		if err := errors.Join(os.MkdirAll(dir, 0o700), syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=300m,mode=0700")); err != nil {
			return fmt.Errorf("give %s a small disk: %w", h.Name, err)
		}
	}
	return nil
}

// VolumeDir is where a host's peer has its replicated volumes.
func (l *Lab) VolumeDir(host string) string { return l.path(host, "rookery", "volumes", "replicated") }

// mountVolumeDisks comes before the hosts, too. A host's crash loses no cache, so journal and barriers would only cost.
func (l *Lab) mountVolumeDisks(ctx context.Context) error {
	const script = `mkdir -p -m 700 "$1" && truncate -s 2G "$0" && mkfs.ext4 -q -m 0 -b 4096 -O ^has_journal "$0" &&
		mount -o loop,nobarrier,noinit_itable "$0" "$1" && rmdir "$1/lost+found"`
	for _, h := range l.Peers() {
		cmd := exec.CommandContext(ctx, "sh", "-c", script, l.path(h.Name, "volumes.img"), l.VolumeDir(h.Name))
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("give %s a disk for volumes: %w: %s", h.Name, err, out)
		}
	}
	return nil
}

func (l *Lab) filler(host string) string { return filepath.Join(l.StateDir(host), "filler") }

// FillDisk leaves no byte free under a peer's state, in a lab with small disks.
func (l *Lab) FillDisk(host string) error {
	if !l.SmallDisks {
		return errors.New("this lab has no small disks, and the machine's is not filled")
	}
	return fill(l.filler(host))
}

// fill makes a file of all the free blocks of a file system. It writes none, so a sparse image stays small.
func fill(path string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	for size, more := int64(0), int64(16<<20); more >= 4096; {
		switch err := syscall.Fallocate(int(f.Fd()), 0, size, more); err {
		case nil:
			size += more
		case syscall.ENOSPC:
			more /= 2
		case syscall.EINTR:
		default:
			return fmt.Errorf("allocate %s: %w", path, err)
		}
	}
	return nil
}

// FreeDisk ends FillDisk.
func (l *Lab) FreeDisk(host string) error { return os.Remove(l.filler(host)) }

// Rot changes a file as a bad disk does: its time stays.
func Rot(path string, change func(data []byte)) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	change(data)
	return errors.Join(os.WriteFile(path, data, 0), os.Chtimes(path, info.ModTime(), info.ModTime()))
}
