package bindmount

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// Target is a folder that is to take no writes.
type Target struct {
	*Anchor
	ReadOnly bool // its mounts are also made read-only, which refuses renaming and deleting too
	Outdated bool // its volume has failed over, so an open for writing fails and does not wait
}

// Pause keeps the programs of the machine from writing to folders, and leaves pods' mounts alone. Programs with a file
// open for writing are frozen, and an open for writing waits. Its methods must not be called concurrently.
//
// Opens wait only while this process lives. All else lasts until a Pause with the same Group ends it.
type Pause struct {
	Group string // the name of the control groups that freeze programs; no other peer of the machine may use it

	opens *openGate // nil: no folder is paused
}

// Set pauses the targets, and resumes the programs that write to none of them. ended are the folders that were paused
// and no longer are. It returns the frozen programs, and does all that it can in spite of an error. It has to be repeated
// during a pause, since an open or a fork may have been under way.
func (p *Pause) Set(targets []Target, ended []*Anchor) (frozen InUse, failed error) {
	if len(targets) > 0 && p.opens == nil {
		p.opens, failed = newOpenGate()
	}
	p.opens.expect(targets)
	own, err := mountinfo.GetMounts(nil)
	failed = errors.Join(failed, err, inNamespaces(func(table []*mountinfo.Info) (failed error) {
		for _, a := range ended {
			failed = errors.Join(failed, a.WithoutPods().makeWritable(table, own))
		}
		for _, t := range targets {
			failed = errors.Join(failed, p.closeMounts(t, table, own))
		}
		return failed
	}))
	failed = errors.Join(failed, p.opens.release(ended))
	if len(targets) == 0 {
		failed, p.opens = errors.Join(failed, p.opens.close()), nil
	}
	writers, err := writersOf(targets)
	if err != nil { // nobody is thawed on a guess
		return nil, errors.Join(failed, err)
	}
	frozen, err = freezeOnly(p.Group, writers)
	return frozen, errors.Join(failed, err)
}

// closeMounts stops new writes through the mounts of one namespace. It runs on a thread of [inNamespaces].
func (p *Pause) closeMounts(t Target, table, own []*mountinfo.Info) (failed error) {
	a := t.WithoutPods()
	for _, m := range table {
		if !a.isCopy(m) || isReadOnly(m) {
			continue
		}
		failed = errors.Join(failed, onMount(m, func(fd int) error {
			if err := p.opens.watch(fd, m.ID, a.Folder); err != nil || !t.ReadOnly {
				return err
			}
			return makeReadOnly(fd, m, table, own)
		}))
	}
	return failed
}

// writersOf are the processes that have a file open or mapped for writing through a mount of a target, but for those
// that are never stopped.
func writersOf(targets []Target) (all InUse, _ error) {
	if len(targets) == 0 {
		return nil, nil
	}
	volumes := make([]unix.Statx_t, len(targets))
	for i, t := range targets {
		var err error
		if volumes[i], err = stat(unix.AT_FDCWD, t.mount.Mountpoint); err != nil {
			return nil, fmt.Errorf("look for the programs that write to %s: %w", t.Folder, err)
		}
	}
	// What cannot be read below has been closed, or is of a process that has ended.
	writes := func(link string) bool {
		if info, err := os.Lstat(link); err != nil || info.Mode()&0o200 == 0 {
			return false
		}
		x, err := stat(unix.AT_FDCWD, link)
		i := slices.IndexFunc(volumes, func(volume unix.Statx_t) bool { return sameDevice(x, volume) })
		var fs unix.Statfs_t
		return err == nil && i >= 0 && unix.Statfs(link, &fs) == nil &&
			targets[i].WithoutPods().standsFor(fs.Flags&unix.ST_NODIRATIME != 0)
	}
	for _, proc := range processes() {
		if slices.ContainsFunc(openFiles(proc), writes) && !isSpared(proc) {
			all = append(all, userOf(proc, true))
		}
	}
	return all, nil
}

// isSpared tells whether a process or a thread is the machine's init or a part of Rookery, which ends the pause.
func isSpared(proc string) bool {
	status, _ := os.ReadFile(proc + "/status") // it may have ended
	for _, pid := range []int{1, os.Getpid()} {
		if strings.Contains(string(status), "\nTgid:\t"+strconv.Itoa(pid)+"\n") {
			return true
		}
	}
	command, _ := os.ReadFile(proc + "/cmdline")
	program, _, _ := strings.Cut(string(command), "\x00")
	return slices.Contains([]string{"rookery", filepath.Base(os.Args[0])}, filepath.Base(program))
}
