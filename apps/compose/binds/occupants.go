package binds

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"

	"github.com/rundigitalplatform/rookery/api/folder"
)

// Occupants names the other processes whose working directory is in dir.
func Occupants(dir string) []string {
	return processes(func(proc string) bool { return leadsInto(dir, proc+"/cwd") })
}

// Writers names the other processes that have a file in dir open for writing, or a writable bind mount of it, as a
// container of Docker does.
func Writers(dir string) ([]string, error) {
	own, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) { return !folder.Contains(m.Mountpoint, dir), false })
	if err != nil || len(own) == 0 {
		return nil, err
	}
	slices.Reverse(own) // the last one hides the others
	on := slices.MaxFunc(own, func(a, b *mountinfo.Info) int { return len(a.Mountpoint) - len(b.Mountpoint) })
	binds := func(m *mountinfo.Info) bool {
		return m.Major == on.Major && m.Minor == on.Minor && strings.HasPrefix(m.Options, "rw") &&
			folder.Contains(filepath.Join(on.Root, below(on.Mountpoint, dir)), m.Root)
	}
	seen := map[string]bool{}
	// What cannot be read below is of a process that has ended.
	return processes(func(proc string) bool {
		if namespace, _ := os.Readlink(proc + "/ns/mnt"); !seen[namespace] {
			seen[namespace] = true
			table, _ := os.ReadFile(proc + "/mountinfo")
			if mounts, _ := mountinfo.GetMountsFromReader(bytes.NewReader(table), nil); slices.ContainsFunc(mounts, binds) {
				return true
			}
		}
		open, _ := filepath.Glob(proc + "/fd/*")
		return slices.ContainsFunc(open, func(link string) bool {
			info, err := os.Lstat(link)
			return err == nil && info.Mode()&0o200 != 0 && leadsInto(dir, link)
		})
	}), nil
}

// leadsInto compares the files too: a container's path may be spelled as the machine's.
func leadsInto(dir, link string) bool {
	path, err := os.Readlink(link)
	if err != nil || !folder.Contains(dir, path) {
		return false
	}
	theirs, err1 := os.Stat(link)
	ours, err2 := os.Stat(path)
	return err1 == nil && err2 == nil && os.SameFile(theirs, ours)
}

func processes(is func(proc string) bool) (names []string) {
	all, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, proc := range all {
		if pid := filepath.Base(proc); pid != strconv.Itoa(os.Getpid()) && is(proc) {
			if name, err := os.ReadFile(proc + "/comm"); err == nil { // else it has ended
				names = append(names, fmt.Sprintf("%s (%s)", bytes.TrimSpace(name), pid))
			}
		}
	}
	return names
}
