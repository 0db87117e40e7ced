package bindmount

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/printable"
)

// User is a process that has files of a volume.
type User struct {
	PID, Parent int
	Name        string
	Writes      bool // it could change them
}

// InUse is the error that processes keep a volume from being taken back.
type InUse []User

func (all InUse) Error() string { return "it is in use by " + all.Names() }

// Names lists the first few for people. It leaves out the children of another, which have its files and come and go.
func (all InUse) Names() string {
	var names []string
	all = slices.DeleteFunc(slices.Clone(all), func(u User) bool {
		return slices.ContainsFunc(all, func(other User) bool { return other.PID == u.Parent })
	})
	for _, u := range all[:min(len(all), 5)] {
		names = append(names, fmt.Sprintf("%s (%d)", u.Name, u.PID))
	}
	if more := len(all) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

// Writers are those that could change files.
func (all InUse) Writers() InUse {
	return slices.DeleteFunc(slices.Clone(all), func(u User) bool { return !u.Writes })
}

// CheckUnused fails with [InUse] while a process has a file open or mapped. It changes nothing.
func (a *Anchor) CheckUnused() error {
	users, err := a.users(false)
	if len(users) > 0 {
		return users
	}
	return err
}

// users are the other processes that have a file open or mapped through a bind mount of the volume. A working directory
// counts only in a writable mount that is out of reach: one that is unmounted, or any after all were revoked.
func (a *Anchor) users(revoked bool) (all InUse, _ error) {
	isCopy := map[uint64]bool{} // by the ID of each mount in any namespace
	volume, err := stat(unix.AT_FDCWD, a.mount.Mountpoint)
	err = cmp.Or(err, inNamespaces(func(table []*mountinfo.Info) error {
		for _, m := range table {
			isCopy[uint64(m.ID)] = a.isCopy(m)
		}
		return nil
	}))
	if err != nil {
		return nil, fmt.Errorf("look for the programs that use it: %w", err)
	}
	// What cannot be read below has been closed, or is of a process that has ended.
	locate := func(link string) (inside, mounted bool) {
		x, err := stat(unix.AT_FDCWD, link)
		is, mounted := isCopy[x.Mnt_id]
		if err != nil || mounted || !sameDevice(x, volume) {
			return err == nil && is, mounted
		}
		var fs unix.Statfs_t
		return unix.Statfs(link, &fs) == nil && a.standsFor(fs.Flags&unix.ST_NODIRATIME != 0), false
	}
	for _, proc := range processes() {
		uses, writes := false, false
		for _, link := range openFiles(proc) {
			if inside, _ := locate(link); inside {
				info, err := os.Lstat(link)
				uses, writes = true, writes || err == nil && info.Mode()&0o200 != 0
			}
		}
		if inside, mounted := locate(proc + "/cwd"); inside && (revoked || !mounted) {
			var fs unix.Statfs_t
			writes = writes || unix.Statfs(proc+"/cwd", &fs) == nil && fs.Flags&unix.ST_RDONLY == 0
		}
		if (uses || writes) && filepath.Base(proc) != strconv.Itoa(os.Getpid()) {
			all = append(all, userOf(proc, writes))
		}
	}
	return all, nil
}

func userOf(proc string, writes bool) User {
	pid, _ := strconv.Atoi(filepath.Base(proc))
	name, _ := os.ReadFile(proc + "/comm") // it may have ended
	return User{pid, parentOf(proc), printable.Text(string(bytes.TrimSpace(name))), writes}
}

// parentOf is 0 for a process that has ended.
func parentOf(proc string) (pid int) {
	stat, _ := os.ReadFile(proc + "/stat") // PID (NAME) STATE PARENT …
	if fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:]); len(fields) > 1 {
		pid, _ = strconv.Atoi(string(fields[1]))
	}
	return pid
}

// openFiles are the links to a process's descriptors, and to its mapped files that may be on btrfs or FUSE.
func openFiles(proc string) []string {
	links, _ := filepath.Glob(proc + "/fd/*")
	maps, _ := os.ReadFile(proc + "/maps")
	for line := range strings.Lines(string(maps)) {
		if f := strings.Fields(line); len(f) > 5 && strings.HasPrefix(f[3], "00:") && f[4] != "0" {
			from, to, _ := strings.Cut(f[0], "-")
			links = append(links, proc+"/map_files/"+strings.TrimLeft(from, "0")+"-"+strings.TrimLeft(to, "0"))
		}
	}
	return links
}
