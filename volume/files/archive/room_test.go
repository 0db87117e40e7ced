package archive

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func sh(t *testing.T, dir, script string) []byte {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, &stderr)
	}
	return out
}

// withHoles has files of up to a terabyte, with some kilobytes of data.
func withHoles(t *testing.T) string {
	dir := t.TempDir()
	many := []int64{}
	for i := range int64(60) { // more than an old GNU header and its first extension hold
		many = append(many, i<<20)
	}
	for name, file := range map[string]struct {
		size int64
		data []int64
	}{
		"hole": {size: 1 << 30}, "ends with data": {1<<40 + 4, []int64{1 << 40}}, "many": {100 << 20, many},
		"grüße " + strings.Repeat("x", 150): {1 << 34, []int64{0, 1 << 33}}, "whole": {4, []int64{0}},
	} {
		f, err := os.Create(filepath.Join(dir, name))
		must(t, err)
		for _, at := range file.data {
			_, err := f.WriteAt(binary.BigEndian.AppendUint32(nil, uint32(at>>20)+1), at)
			must(t, err)
		}
		must(t, f.Truncate(file.size), f.Close())
	}
	return dir
}

// layout renders the sizes of the files in a directory, and where they have which data.
func layout(t *testing.T, dir string) string {
	all, err := os.ReadDir(dir)
	must(t, err)
	var out strings.Builder
	for _, entry := range all {
		f, err := os.Open(filepath.Join(dir, entry.Name()))
		must(t, err)
		info, err := f.Stat()
		must(t, err)
		extents, err := extentsOf(f, info.Size(), maxExtents)
		must(t, err)
		fmt.Fprintf(&out, "%s %d", entry.Name(), info.Size())
		for _, e := range extents {
			head := make([]byte, 4)
			_, err := f.ReadAt(head, e.offset)
			must(t, err)
			fmt.Fprintf(&out, " %v=%x", e, head)
		}
		out.WriteString("\n")
		must(t, f.Close())
	}
	return out.String()
}

func TestHolesStayHoles(t *testing.T) {
	from := withHoles(t)
	want := layout(t, from)
	var ours bytes.Buffer
	must(t, Write(t.Context(), &ours, from))
	if ours.Len() > 1<<20 {
		t.Errorf("the archive has %d bytes", ours.Len())
	}
	archives := map[string][]byte{"ours": ours.Bytes()}
	for _, format := range []string{"gnu", "pax", "pax --sparse-version=0.0", "pax --sparse-version=0.1"} {
		archives[format] = sh(t, from, "tar -cS --format="+format+" .")
	}
	for name, archive := range archives {
		to := t.TempDir()
		must(t, Read(t.Context(), bytes.NewReader(archive), to))
		if have := layout(t, to); have != want {
			t.Errorf("%s: have\n%s\nwant\n%s", name, have, want)
		}
		if c, err := Check(t.Context(), bytes.NewReader(archive)); err != nil || c != (Contents{5, 62*blockSize + 8}) {
			t.Errorf("%s: %+v, %v", name, c, err)
		}
	}
	file, to := filepath.Join(t.TempDir(), "ours.tar"), t.TempDir()
	must(t, os.WriteFile(file, ours.Bytes(), 0o600))
	if sh(t, to, "tar -xf "+file); layout(t, to) != want {
		t.Errorf("GNU tar makes\n%s\nwant\n%s", layout(t, to), want)
	}
}

// Archives of earlier versions have holes written out.
func TestZerosBecomeHoles(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	archive := sh(t, from, "echo data >f; truncate -s 5M f; echo more >>f; truncate -s 9M f; tar -c .")
	must(t, Read(t.Context(), bytes.NewReader(archive), to))
	if have, want := layout(t, to), layout(t, from); have != want {
		t.Errorf("have %s, want %s", have, want)
	}
}

func TestSmallestHolesAreGivenUp(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "f"))
	must(t, err)
	defer f.Close()
	for _, block := range []int64{0, 2, 100, 102, 1000} {
		_, err := f.WriteAt(bytes.Repeat([]byte("x"), blockSize), block*blockSize)
		must(t, err)
	}
	have, err := extentsOf(f, 1001*blockSize, 3)
	if want := "[{0 12288} {409600 12288} {4096000 4096}]"; err != nil || fmt.Sprint(have) != want {
		t.Errorf("%v, %v; want %s", have, err, want)
	}
}

func TestEveryCutIsNoticed(t *testing.T) {
	from := t.TempDir()
	sh(t, from, "echo a >a; echo b >b; truncate -s 1M b")
	var whole bytes.Buffer
	must(t, Write(t.Context(), &whole, from))
	for n := 0; n <= whole.Len()-2*tarBlock; n += tarBlock / 2 {
		if _, err := Check(t.Context(), bytes.NewReader(whole.Bytes()[:n])); err == nil {
			t.Errorf("the first %d of %d bytes were accepted", n, whole.Len())
		}
	}
}

// Files that shared their blocks fit a file system that could not hold them apart.
func TestSharedBlocksAreSharedAgain(t *testing.T) {
	privileged.Require(t)
	if _, err := exec.LookPath("mkfs.btrfs"); err != nil {
		t.Fatal("needs mkfs.btrfs")
	}
	from, top := t.TempDir(), t.TempDir()
	sh(t, top, "truncate -s 120M disk; mkfs.btrfs -q disk; mkdir mnt; mount -o loop disk mnt")
	t.Cleanup(func() { sh(t, top, "umount mnt") })
	data := make([]byte, 20<<20+123)
	rand.Read(data)
	for i := range 8 {
		changed := bytes.Clone(data[i/4*7*blockSize:]) // half of them are shifted
		for at := i % 2 * 5000; at < len(changed); at += 1 << 19 {
			changed[at] += byte(i)
		}
		must(t, os.WriteFile(filepath.Join(from, fmt.Sprint("large", i)), changed, 0o600))
		must(t, os.WriteFile(filepath.Join(from, fmt.Sprint("small", i)), data[:5000+i/4], 0o600))
	}
	must(t, os.WriteFile(filepath.Join(from, "twice"), append(bytes.Clone(data[1:2<<20+1]), data[1:2<<20+1]...), 0o600))
	var archive bytes.Buffer
	must(t, Write(t.Context(), &archive, from))
	must(t, Read(t.Context(), &archive, filepath.Join(top, "mnt")))
	sh(t, top, "diff -r mnt "+from)
	var disk unix.Statfs_t
	must(t, unix.Statfs(filepath.Join(top, "mnt"), &disk))
	if used := int64(disk.Blocks-disk.Bfree) * int64(disk.Bsize); used > 32<<20 {
		t.Errorf("they take %d MiB", used>>20)
	}
}

// acl lets a user read, beside the owner.
func acl(user uint32) []byte {
	const owner, named, group, mask, other, nobody = 0x01, 0x02, 0x04, 0x10, 0x20, 1<<32 - 1
	b := binary.LittleEndian.AppendUint32(nil, 2)
	for _, e := range [][3]uint32{{owner, 7, nobody}, {named, 5, user}, {group, 0, nobody}, {mask, 5, nobody}, {other, 0, nobody}} {
		b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(b, e[0]|e[1]<<16), e[2])
	}
	return b
}

func TestAttributesAreThoseOfTheArchive(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	at := func(name string) string { return filepath.Join(from, name) }
	sh(t, from, "mkdir -p shared/below; echo x >shared/private; echo x >top; mkfifo shared/pipe")
	must(t, unix.Setxattr(at("shared"), beneath.DefaultACL, acl(1234), 0), unix.Setxattr(to, beneath.DefaultACL, acl(99), 0),
		unix.Setxattr(at("shared/pipe"), "system.posix_acl_access", acl(7), 0))
	for _, name := range []string{"user.a=b", "user.%3D", "user.%25=%", "user.%="} {
		must(t, unix.Setxattr(at("top"), name, []byte(name), 0))
	}
	var archive bytes.Buffer
	must(t, Write(t.Context(), &archive, from))
	must(t, Read(t.Context(), &archive, to))
	if have, want := describe(t, to), describe(t, from); have != want {
		t.Errorf("have\n%s\nwant\n%s", have, want)
	}
}

// FuzzCheck: headers and sparse maps from anywhere are refused or read, in no time however large their holes are.
func FuzzCheck(f *testing.F) {
	dir := f.TempDir()
	for _, format := range []string{"gnu", "pax", "pax --sparse-version=0.1"} {
		cmd := exec.Command("sh", "-ec", "echo a >f; truncate -s 1T f; echo b >>f; tar -cS -b1 --format="+format+" f")
		cmd.Dir = dir
		archive, err := cmd.Output()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(archive)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, err := Check(t.Context(), bytes.NewReader(b)); err == nil && c.Bytes > int64(len(b)) {
			t.Errorf("%d bytes have %d bytes of data", len(b), c.Bytes)
		}
	})
}
