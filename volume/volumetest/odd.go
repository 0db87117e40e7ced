package volumetest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume"
)

// RunOddTrees copies a volume back and forth whose paths are longer than PATH_MAX and than a command of a stream, and
// that has odd names, dates and ACLs. The stores may be the same.
func RunOddTrees(t *testing.T, here, there volume.Snapshotter) {
	from, to := "a", "b"
	fillOdd(t, create(t, here, from))
	last := transfer(t, here, from, there, to, volume.Snapshot{})
	for _, step := range []struct {
		what   string
		change func(top string)
	}{
		{"odd names are written to", func(top string) { write(t, top, longName, "more"); write(t, top, "x", "more") }},
		{"deep trees are made", func(top string) {
			one, other := descend(t, top, longName, 270), descend(t, top, "directory", 420)
			write(t, one, "file", "deep down")
			must(t, os.Link(one+"/file", other+"/link"), os.Link(one+"/file", top+"/up"), os.Symlink("file", one+"/to"))
		}},
		{"they change", func(top string) {
			write(t, descend(t, top, longName, 270), "file", "changed")
			write(t, descend(t, top, longName, 17), "new", "on the way")
		}},
		{"they are deleted", func(top string) { must(t, os.RemoveAll(top+"/deep")) }},
	} {
		step.change(pathOf(t, here, from))
		last = transfer(t, here, from, there, to, last)
		if got, want := describeOdd(t, pathOf(t, there, to)), describeOdd(t, pathOf(t, here, from)); got != want {
			t.Fatalf("%s: the copy has\n%s\nwant\n%s", step.what, got, want)
		}
		if again := snapshot(t, there, to); again != last {
			t.Errorf("%s: the copy has not changed, and there is a new snapshot", step.what)
		}
		here, from, there, to = there, to, here, from
	}
	remove(t, here, from)
	remove(t, there, to)
}

const x51 = "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"

// longName has the most bytes that a name can have.
const longName = x51 + x51 + x51 + x51 + x51

func fillOdd(t *testing.T, dir string) {
	at := func(name string) string { return filepath.Join(dir, name) }
	for _, name := range []string{longName, "x", "x.half", ".rookery-copy", "o257-7-0", "\xff\xfe\\", "-", " ", "..."} {
		write(t, dir, name, "odd")
	}
	future := unix.NsecToTimespec(time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano())
	must(t, os.Link(at(longName), at("z")), os.Link(at("x"), at("y")), os.Mkdir(at("shared"), 0o755),
		unix.UtimesNano(at("-"), []unix.Timespec{future, future}))
	write(t, dir, "shared/private", "older than the ACL")
	// user::rwx, user:1000:r-x, group::r-x, mask::r-x, other::---
	acl := "\x02\x00\x00\x00" + "\x01\x00\x07\x00\xff\xff\xff\xff" + "\x02\x00\x05\x00\xe8\x03\x00\x00" +
		"\x04\x00\x05\x00\xff\xff\xff\xff" + "\x10\x00\x05\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"
	for _, path := range []string{dir, at("shared")} {
		must(t, unix.Setxattr(path, "system.posix_acl_default", []byte(acl), 0))
	}
}

// descend makes top/deep/name/name/… where it is missing, and returns a short path that leads to the last of them.
func descend(t *testing.T, top, name string, depth int) string {
	t.Helper()
	must(t, os.MkdirAll(top+"/deep", 0o755))
	fd, err := unix.Open(top+"/deep", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	must(t, err)
	for range depth {
		if err := unix.Mkdirat(fd, name, 0o755); err != unix.EEXIST {
			must(t, err)
		}
		below, err := unix.Openat(fd, name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		must(t, err, unix.Close(fd))
		fd = below
	}
	t.Cleanup(func() { must(t, unix.Close(fd)) })
	return fmt.Sprintf("/proc/self/fd/%d", fd)
}

// describeOdd is like Describe, for trees of any depth. It has depths and names in the place of paths.
func describeOdd(t *testing.T, top string) string {
	var b strings.Builder
	var visit func(path string, depth int)
	visit = func(path string, depth int) {
		var stat unix.Stat_t
		must(t, unix.Lstat(path, &stat))
		fmt.Fprintf(&b, "%d %.20q %o %v%s", depth, filepath.Base(path), stat.Mode, stat.Mtim, xattrs(path))
		if stat.Mode&unix.S_IFMT != unix.S_IFDIR {
			data, err := os.ReadFile(path)
			must(t, err)
			fmt.Fprintf(&b, " %d names %q\n", stat.Nlink, data)
			return
		}
		b.WriteByte('\n')
		dir, err := os.Open(path)
		must(t, err)
		defer dir.Close()
		short := fmt.Sprintf("/proc/self/fd/%d/", dir.Fd())
		entries, err := os.ReadDir(short)
		must(t, err)
		for _, e := range entries {
			visit(short+e.Name(), depth+1)
		}
	}
	visit(top, 0)
	return b.String()
}
