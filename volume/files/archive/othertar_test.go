package archive

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

func TestNamesAreReadAsByTar(t *testing.T) {
	var buf bytes.Buffer
	w, dir := tar.NewWriter(&buf), t.TempDir()
	for i, h := range []tar.Header{
		{Name: "usr/share/doc/", Typeflag: tar.TypeDir, Mode: 0o750},
		{Name: "/var/lib/app/db", Size: 1, Mode: 0o600},
		{Name: "//srv/same", Linkname: "/var/lib/app/db", Typeflag: tar.TypeLink},
		{Name: "srv/same", Linkname: "srv/same", Typeflag: tar.TypeLink},
		{Name: "etc/link", Linkname: "/etc/passwd", Typeflag: tar.TypeSymlink},
		{Name: "twice", Size: 1, Mode: 0o600},
		{Name: "./twice", Size: 1, Mode: 0o600},
	} {
		h.Uid, h.Gid = os.Getuid(), os.Getgid()
		err := w.WriteHeader(&h)
		_, err2 := w.Write(bytes.Repeat([]byte{'0' + byte(i)}, int(h.Size)))
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	_, err := Check(t.Context(), bytes.NewReader(buf.Bytes()))
	if err := errors.Join(err, Read(t.Context(), &buf, dir)); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"var/lib/app/db": "1", "srv/same": "1", "twice": "6"} {
		if data, err := os.ReadFile(filepath.Join(dir, name)); string(data) != want {
			t.Errorf("%s has %q, %v; want %q", name, data, err, want)
		}
	}
	for name, want := range map[string]os.FileMode{"usr": 0o755, "usr/share": 0o755, "usr/share/doc": 0o750} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s is %v, %v; want %v", name, info, err, want)
		}
	}
	if target, err := os.Readlink(filepath.Join(dir, "etc/link")); target != "/etc/passwd" {
		t.Errorf("the link leads to %q, %v", target, err)
	}
}

func TestGNUTarReadsACLs(t *testing.T) {
	if version, _ := exec.Command("tar", "--version").Output(); !bytes.Contains(version, []byte("GNU")) {
		t.Skip("needs GNU tar")
	}
	const none = "\xff\xff\xff\xff"
	acl := "\x02\x00\x00\x00" + "\x01\x00\x07\x00" + none + "\x02\x00\x06\x00\x39\x30\x00\x00" +
		"\x04\x00\x05\x00" + none + "\x08\x00\x04\x00\x3a\x30\x00\x00" + "\x10\x00\x07\x00" + none + "\x20\x00\x00\x00" + none
	from, to := t.TempDir(), t.TempDir()
	if err := os.Mkdir(from+"/d", 0o700); err != nil {
		t.Fatal(err)
	}
	for _, attribute := range []string{beneath.AccessACL, beneath.DefaultACL} {
		if err := unix.Setxattr(from+"/d", attribute, []byte(acl), 0); errors.Is(err, unix.ENOTSUP) {
			t.Skip("needs a file system with ACLs")
		} else if err != nil {
			t.Fatal(err)
		}
	}
	var buf bytes.Buffer
	if err := Write(t.Context(), &buf, from); err != nil {
		t.Fatal(err)
	}
	unpack := exec.Command("tar", "x", "--acls", "-C", to)
	unpack.Stdin = &buf
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, attribute := range []string{beneath.AccessACL, beneath.DefaultACL} {
		value := make([]byte, len(acl))
		if _, err := unix.Getxattr(to+"/d", attribute, value); string(value) != acl {
			t.Errorf("%s is %q, %v", attribute, value, err)
		}
	}
}
