package main

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/fuse/dirsync"
)

func open(t *testing.T, dir string) *os.File {
	f, err := os.Open(dir)
	must(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

func fingerprint(t *testing.T, dir string) string {
	cmd := program([]*os.File{open(t, dir)}, "fingerprint")
	cmd.Env = append(cmd.Env, "GOGC=1") // as a large tree does, which must not close the directory
	line, err := cmd.Output()
	must(t, err)
	return strings.Fields(string(line))[0]
}

// scramble changes a tree at random. Many of the changes fail, which does no harm.
func scramble(r *rand.Rand, dir string) {
	name := func() string {
		return filepath.Join(dir, strings.Repeat("a/", r.IntN(3)), string(rune('a'+r.IntN(6))))
	}
	for range 150 {
		switch path := name(); r.IntN(13) {
		case 0:
			if _, err := os.Lstat(path); err == nil { // RemoveAll would open a FIFO above it
				os.RemoveAll(path)
			}
		case 1:
			os.MkdirAll(path, 0o755)
		case 2:
			os.Symlink(fmt.Sprint("no/where", r.IntN(2)), path)
		case 3:
			os.Link(name(), path)
		case 4:
			os.Rename(name(), path)
		case 5:
			unix.Mkfifo(path, 0o644)
		case 6:
			os.Lchown(path, r.IntN(2), r.IntN(2))
		case 7:
			unix.Chmod(path, r.Uint32N(0o2000))
			unix.Chmod([]string{path + "/", dir}[r.IntN(2)], r.Uint32N(0o10000)) // only directories
		case 8:
			unix.Setxattr(path, fmt.Sprint("user.", r.IntN(2)), make([]byte, r.IntN(3)*400), 0)
		case 9:
			os.Truncate(path, r.Int64N(2<<20))
		default:
			f, _ := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
			f.WriteAt(bytes.Repeat([]byte{byte(r.IntN(4))}, r.IntN(200_000)), r.Int64N(2)*1e6)
			f.Close()
			os.Chtimes(path, time.Time{}, time.Unix(1e9, r.Int64N(2)))
		}
	}
}

// render is all that a mirror keeps of a tree.
func render(t *testing.T, dir string) (text string) {
	d, err := beneath.Open(dir)
	must(t, err)
	defer d.Close()
	first := map[uint64]string{}
	must(t, d.Walk("", func(path string, fd int, s *unix.Stat_t) error {
		var data []byte
		xattrs, err := beneath.Xattrs(fd)
		if s.Mode&unix.S_IFMT == unix.S_IFREG && err == nil {
			data, err = os.ReadFile(beneath.Self(fd))
		}
		target, _ := beneath.Readlink(fd)
		first[s.Ino] = cmp.Or(first[s.Ino], path)
		text += fmt.Sprintln(path, first[s.Ino], s.Mode, s.Uid, s.Gid, s.Mtim, target, len(data),
			crc32.ChecksumIEEE(fmt.Append(data, xattrs)))
		return err
	}))
	return text
}

// inMemory is a directory whose syncfs does not wait for the writes of other tests.
func inMemory(t *testing.T, dir string) string {
	privileged.Require(t)
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, ""); err != nil {
		t.Fatalf("this needs a tmpfs: %v", err)
	}
	t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	return dir
}

func TestMirrorOfRandomTrees(t *testing.T) {
	m, folder, volume := newMachine(t), inMemory(t, t.TempDir()), inMemory(t, t.TempDir())
	for seed := range uint64(12) {
		r, mount := rand.New(rand.NewPCG(seed, 0)), t.TempDir()
		m.mount(t, volume, mount, "valid")
		scramble(r, folder)
		scramble(r, volume)
		want, dirs := render(t, folder), []*os.File{open(t, folder), open(t, mount)}
		if seed%2 == 1 {
			want, dirs[0], dirs[1] = render(t, volume), dirs[1], dirs[0]
		}
		for range r.IntN(4) {
			cmd := program(dirs, "mirror", "0")
			must(t, cmd.Start())
			time.Sleep(time.Duration(r.IntN(20_000)) * time.Microsecond)
			cmd.Process.Kill()
			cmd.Wait()
		}
		if out, err := program(dirs, "mirror", "0").CombinedOutput(); err != nil {
			t.Fatalf("seed %d: %v: %s", seed, err, out)
		}
		if a, b := render(t, folder), render(t, volume); a != want || b != want {
			t.Fatalf("seed %d: the folder has\n%s\nthe volume has\n%s\nwant\n%s", seed, a, b, want)
		}
		if fingerprint(t, folder) != fingerprint(t, mount) {
			t.Fatalf("seed %d: the fingerprints differ", seed)
		}
	}
}

func TestMirrorStaysInItsTree(t *testing.T) {
	t.Chdir(inMemory(t, t.TempDir()))
	for _, dir := range []string{"from/d", "to/old/nas", "out"} {
		must(t, os.MkdirAll(dir, 0o755))
	}
	for _, path := range []string{"from/f", "from/d/f", "out/f", inMemory(t, "to/old/nas") + "/f"} {
		must(t, os.WriteFile(path, []byte(path), 0o644))
	}
	must(t, cmp.Or(os.Symlink("../out", "to/d"), os.Link("out/f", "to/f")))
	before := render(t, "out")
	if err := dirsync.Run(open(t, "from"), open(t, "to"), 0); !strings.HasPrefix(fmt.Sprint(err), "old/nas: it is a mount") {
		t.Errorf("a mount point gives %v", err)
	}
	must(t, cmp.Or(os.Remove("to/old/nas/f"), unix.Unmount("to/old/nas", unix.MNT_DETACH)))
	must(t, dirsync.Run(open(t, "from"), open(t, "to"), 0))
	if after := render(t, "out"); after != before {
		t.Errorf("what is outside has become\n%s", after)
	}
}

func TestMirrorReadsOnlyWhatHasChangedSince(t *testing.T) {
	from, to := t.TempDir(), inMemory(t, t.TempDir())
	must(t, unix.Mknod(from+"/socket", unix.S_IFSOCK, 0))
	empty := fingerprint(t, from)
	for path, data := range map[string]string{from + "/f": "new", to + "/f": "old"} {
		must(t, cmp.Or(os.WriteFile(path, []byte(data), 0o644), os.Chtimes(path, time.Time{}, time.Unix(1, 0))))
	}
	for i, since := range []int64{math.MaxInt64, 0} {
		must(t, dirsync.Run(open(t, from), open(t, to), since))
		if got, err := os.ReadFile(to + "/f"); string(got) != []string{"old", "new"}[i] {
			t.Errorf("since %d the copy has %q: %v", since, got, err)
		}
	}
	if full := fingerprint(t, to); full == empty {
		t.Errorf("the fingerprints are %s and %s", empty, full)
	}
}

func TestMirrorBringsNoPrivilegesToTheDisk(t *testing.T) {
	t.Chdir(inMemory(t, t.TempDir()))
	const capability, setID = "security.capability", 0o6755
	netRaw := append([]byte{1, 0, 0, 2, 0, 0x20}, make([]byte, 14)...)
	for path, text := range map[string]string{"from/new": "a", "from/own": "a", "to/own": "a", "from/changed": "b", "to/changed": "a"} {
		must(t, cmp.Or(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o755), unix.Chmod(path, setID),
			unix.Setxattr(path, capability, netRaw, 0), os.Chtimes(path, time.Time{}, time.Unix(1, 0))))
	}
	must(t, cmp.Or(unix.Mknod("from/null", unix.S_IFCHR|0o666, int(unix.Mkdev(1, 3))), unix.Mknod("from/whiteout", unix.S_IFCHR|0o600, 0)))
	for range 2 {
		must(t, dirsync.Run(open(t, "from"), open(t, "to"), 0))
		for name, want := range map[string]uint32{"new": 0o755, "changed": 0o755, "own": setID, "null": 0, "whiteout": 0o600} {
			var stat unix.Stat_t
			unix.Lstat("to/"+name, &stat)
			if _, err := unix.Getxattr("to/"+name, capability, nil); stat.Mode&0o7777 != want || (err == nil) != (want == setID) {
				t.Errorf("%s has the mode %o, want %o; its capabilities: %v", name, stat.Mode, want, err)
			}
		}
	}
}
