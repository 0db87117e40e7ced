package volumetest

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume"
)

// Describe is all that there is in a directory, as text: names, kinds, modes, owners, times, extended attributes, hard links and what is in the files.
func Describe(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	first := map[uint64]string{} // name of an inode
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		var stat unix.Stat_t
		if err := unix.Lstat(path, &stat); err != nil {
			return err
		}
		name, _ := filepath.Rel(dir, path)
		fmt.Fprintf(&b, "%s %o %d:%d %d.%09d dev %x", name, stat.Mode, stat.Uid, stat.Gid, stat.Mtim.Sec, stat.Mtim.Nsec, stat.Rdev)
		if other := first[stat.Ino]; other != "" {
			fmt.Fprintf(&b, " is %s\n", other)
			return nil
		}
		first[stat.Ino] = name
		fmt.Fprint(&b, xattrs(path))
		switch stat.Mode & unix.S_IFMT {
		case unix.S_IFLNK:
			to, _ := os.Readlink(path)
			fmt.Fprintf(&b, " -> %s", to)
		case unix.S_IFREG:
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			if len(data) > 40 {
				fmt.Fprintf(&b, " %d bytes %x", len(data), sha256.Sum256(data))
			} else {
				fmt.Fprintf(&b, " %q", data)
			}
			if stat.Size > 1<<20 && stat.Blocks*512 < stat.Size/2 {
				fmt.Fprint(&b, " sparse")
			}
		}
		b.WriteByte('\n')
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func xattrs(path string) string {
	list := make([]byte, 4096)
	n, _ := unix.Llistxattr(path, list)
	names := strings.Split(strings.TrimSuffix(string(list[:max(n, 0)]), "\x00"), "\x00")
	slices.Sort(names)
	out := ""
	for _, name := range names {
		value := make([]byte, 4096)
		if n, err := unix.Lgetxattr(path, name, value); err == nil {
			out += fmt.Sprintf(" %s=%x", name, value[:n])
		}
	}
	return out
}

// fill writes all that a file system can have.
func fill(t *testing.T, dir string) {
	t.Helper()
	at := func(name string) string { return filepath.Join(dir, name) }
	random := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	must(t, os.MkdirAll(at("deep/er/and/deeper"), 0o755), os.Mkdir(at("empty"), 0o711|fs.ModeSticky), os.Mkdir(at("leaves"), 0o755))
	write(t, dir, "random", string(random))
	write(t, dir, "deep/er/and/deeper/file", "down there")
	write(t, dir, "a name with spaces, ünïcödé and \n", "x")
	write(t, dir, "leaves/gone", "to be deleted")
	write(t, dir, "suid", "#!/bin/sh")
	write(t, dir, "hole", "begins")
	must(t, os.Truncate(at("hole"), 8<<20), os.Link(at("random"), at("deep/again")), os.Link(at("suid"), at("leaves/suid")),
		os.Symlink("/etc/passwd", at("link")), os.Symlink("nowhere", at("deep/dangling")), unix.Mkfifo(at("fifo"), 0o640),
		unix.Mknod(at("socket"), unix.S_IFSOCK|0o600, 0), unix.Mknod(at("null"), unix.S_IFCHR|0o666, int(unix.Mkdev(1, 3))),
		unix.Setxattr(at("random"), "user.color", []byte("red"), 0), unix.Setxattr(at("suid"), "user.empty", nil, 0),
		unix.Setxattr(at("deep"), "trusted.x", bytes.Repeat([]byte("x"), 1000), 0),
		unix.Setxattr(at("suid"), "security.capability", []byte{1, 0, 0, 2, 0, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}, 0),
		os.Chown(at("random"), 1000, 2000), os.Lchown(at("link"), 1234, 70000), os.Chown(at("leaves/suid"), 7, 7), os.Chmod(at("suid"), 0o755|fs.ModeSetuid),
		os.Chown(dir, 999, 999), os.Chmod(dir, 0o775|fs.ModeSetgid),
		os.Chtimes(at("deep/er"), time.Time{}, time.Date(1999, 12, 31, 23, 59, 59, 123456789, time.UTC)))
	for _, name := range []string{"keeps", "loses"} {
		write(t, dir, name, "#!/bin/sh")
		privilege(t, at(name))
	}
}

// privilege gives a file all that a new owner takes away.
func privilege(t *testing.T, path string) {
	t.Helper()
	netBind := [20]byte{1, 0, 0, 2, 0, 4}
	must(t, unix.Chmod(path, 0o6755), unix.Setxattr(path, "security.capability", netBind[:], 0))
}

// change is what a stream of differences has to get right: names that change places, holes, and what is deleted.
func change(t *testing.T, dir string) {
	t.Helper()
	at := func(name string) string { return filepath.Join(dir, name) }
	must(t, os.RemoveAll(at("leaves")), os.Rename(at("deep/er"), at("er")), os.Rename(at("deep"), at("er/deep")), os.Rename(at("fifo"), at("deep")),
		unix.Renameat2(unix.AT_FDCWD, at("suid"), unix.AT_FDCWD, at("null"), unix.RENAME_EXCHANGE),
		os.Remove(at("link")), os.Mkdir(at("link"), 0o700), os.Rename(at("empty"), at("link/empty")), os.Truncate(at("hole"), 4<<20),
		unix.Removexattr(at("random"), "user.color"), unix.Setxattr(at("null"), "user.empty", []byte("not now"), 0), os.Chown(at("random"), 0, 0))
	must(t, os.Chown(at("keeps"), 5, 5), os.Chown(at("loses"), 5, 5))
	privilege(t, at("keeps"))
	write(t, dir, "link/new", "and small")
	f, err := os.OpenFile(at("random"), os.O_RDWR, 0)
	must(t, err)
	defer f.Close()
	_, err = f.WriteAt([]byte("in the middle"), 500_000)
	must(t, err, unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 100_000, 100_000))
}

// randomChanges sends the differences between states that nobody has thought of.
func randomChanges(t *testing.T, s volume.Snapshotter) {
	path := create(t, s, "a")
	seed := uint64(time.Now().UnixNano())
	r, last := rand.New(rand.NewPCG(seed, 0)), volume.Snapshot{}
	t.Logf("the seed is %d", seed)
	for range 8 {
		for range 60 {
			randomChange(r, path)
		}
		now := snapshot(t, s, "a")
		if _, err := s.Receive(t.Context(), "b", bytes.NewReader(send(t, s, "a", now, last))); err != nil {
			t.Fatal(err)
		}
		restore(t, s, "b", now)
		same(t, s, "a", "b")
		last = now
	}
	remove(t, s, "a")
	remove(t, s, "b")
}

// randomChange may fail: a directory may not be empty, or a name be taken.
func randomChange(r *rand.Rand, dir string) {
	name := func() string {
		parts := make([]string, 1+r.IntN(3))
		for i := range parts {
			parts[i] = string(rune('a' + r.IntN(5)))
		}
		return filepath.Join(dir, filepath.Join(parts...))
	}
	a, b := name(), name()
	switch r.IntN(12) {
	case 0, 1, 2:
		_ = os.Mkdir(a, 0o755)
	case 3, 4:
		_ = os.WriteFile(a, bytes.Repeat([]byte{byte(r.Uint32())}, r.IntN(20000)), 0o644)
	case 5:
		_ = os.Rename(a, b)
	case 6:
		_ = unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE)
	case 7:
		_ = os.Link(a, b)
	case 8:
		_ = os.Remove(a)
	case 9:
		_ = os.RemoveAll(a)
	case 10:
		_ = os.Symlink(b, a)
	case 11:
		if f, err := os.OpenFile(a, os.O_WRONLY, 0); err == nil {
			_, _ = f.WriteAt([]byte("written"), r.Int64N(30000))
			_ = f.Truncate(r.Int64N(30000))
			_ = f.Close()
		}
	}
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	for i, err := range errs {
		if err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
	}
}

func write(t *testing.T, dir, name, data string) {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(dir, name), []byte(data), 0o644))
}

func create(t *testing.T, s volume.Snapshotter, name string) string {
	t.Helper()
	must(t, s.Create(t.Context(), name, 0))
	path, err := s.Path(name)
	must(t, err)
	return path
}

func pathOf(t *testing.T, s volume.Snapshotter, name string) string {
	t.Helper()
	path, err := s.Path(name)
	must(t, err)
	return path
}

// transfer takes a snapshot of a volume, and makes it the files of another one.
func transfer(t *testing.T, s volume.Snapshotter, from string, other volume.Snapshotter, to string,
	base volume.Snapshot) volume.Snapshot {
	t.Helper()
	taken := snapshot(t, s, from)
	_, err := other.Receive(t.Context(), to, bytes.NewReader(send(t, s, from, taken, base)))
	must(t, err)
	restore(t, other, to, taken)
	return taken
}

func remove(t *testing.T, s volume.Snapshotter, name string) {
	t.Helper()
	must(t, s.Remove(t.Context(), name))
}

func snapshot(t *testing.T, s volume.Snapshotter, name string) volume.Snapshot {
	t.Helper()
	taken, err := s.Snapshot(t.Context(), name)
	must(t, err)
	return taken
}

func restore(t *testing.T, s volume.Snapshotter, name string, from volume.Snapshot) {
	t.Helper()
	must(t, s.Restore(t.Context(), name, from.ID))
}

func send(t *testing.T, s volume.Snapshotter, name string, snapshot, base volume.Snapshot) []byte {
	t.Helper()
	var b bytes.Buffer
	must(t, s.Send(t.Context(), name, snapshot.ID, base.ID, &b))
	return b.Bytes()
}

// has says that a volume has these snapshots and no others.
func has(t *testing.T, s volume.Snapshotter, name string, want ...volume.Snapshot) {
	t.Helper()
	if got, err := s.Snapshots(name); err != nil || !slices.Equal(got, want) {
		t.Errorf("volume %s has %v, %v; want %v", name, got, err, want)
	}
}

// same says that two volumes have the same files.
func same(t *testing.T, s volume.Snapshotter, a, b string) {
	t.Helper()
	one, err := s.Path(a)
	must(t, err)
	other, err := s.Path(b)
	must(t, err)
	if want, got := Describe(t, one), Describe(t, other); got != want {
		t.Fatalf("the copy has\n%s\nwant\n%s", got, want)
	}
}
