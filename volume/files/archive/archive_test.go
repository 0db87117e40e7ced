package archive

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// TestRoundTrip makes the same files again.
func TestRoundTrip(t *testing.T) {
	privileged.Require(t)
	from, to := t.TempDir(), t.TempDir()
	at := func(name string) string { return filepath.Join(from, name) }
	for _, err := range []error{
		os.Mkdir(at("deep"), 0o755),
		os.WriteFile(at("deep/zero"), nil, 0o444),
		os.WriteFile(at("grüße \n "+strings.Repeat("x", 150)), bytes.Repeat([]byte("data"), 100_000), 0o640),
		os.WriteFile(at("tool"), []byte("x"), 0o755),
		os.Chown(at("tool"), 1234, 70000),
		os.Chmod(at("tool"), 0o755|fs.ModeSetuid),
		os.Link(at("tool"), at("deep/same")),
		os.Symlink("/etc/passwd", at("link")),
		os.Lchown(at("link"), 5, 6),
		unix.Lutimes(at("link"), []unix.Timeval{{Sec: 7}, {Sec: 2000}}),
		unix.Mkfifo(at("pipe"), 0o600),
		unix.Setxattr(at("deep"), "trusted.note", []byte("a\x00b"), 0),
		os.Chtimes(at("deep"), time.Unix(5, 0), time.Unix(1000, 123)),
		os.Chmod(from, 0o777|fs.ModeSticky),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	var buf bytes.Buffer
	if err := Write(t.Context(), &buf, from); err != nil {
		t.Fatal(err)
	}
	if err := Read(t.Context(), bytes.NewReader(buf.Bytes()), to); err != nil {
		t.Fatal(err)
	}
	if have, want := describe(t, to), describe(t, from); have != want {
		t.Errorf("have\n%s\nwant\n%s", have, want)
	}
	if err := Read(t.Context(), bytes.NewReader(buf.Bytes()[:buf.Len()/2]), t.TempDir()); err == nil {
		t.Error("half an archive was accepted")
	}
}

func describe(t *testing.T, dir string) string {
	var out strings.Builder
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := os.Lstat(path)
		if err != nil {
			return err
		}
		st, name := info.Sys().(*syscall.Stat_t), strings.TrimPrefix(path, dir)
		fmt.Fprintf(&out, "%q %v %d:%d links %d", name, info.Mode(), st.Uid, st.Gid, st.Nlink)
		fmt.Fprintf(&out, " at %v", info.ModTime().UnixNano())
		if info.Mode().IsRegular() {
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			fmt.Fprintf(&out, " %d bytes %.20q", len(data), data)
		}
		fd, err := unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		all, err := beneath.Xattrs(fd)
		fmt.Fprintf(&out, " %q\n", all)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// TestArchivesNothingFromOutside: a pod that puts links in the place of files while they are read gets nobody else's.
func TestArchivesNothingFromOutside(t *testing.T) {
	parent := t.TempDir()
	dir, secret := filepath.Join(parent, "dir"), filepath.Join(parent, "secret")
	file, link := filepath.Join(dir, "x"), filepath.Join(parent, "link")
	for _, err := range []error{os.Mkdir(dir, 0o700), os.WriteFile(secret, []byte("SECRET"), 0o600)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	stop, stopped := make(chan struct{}), make(chan error, 1)
	go func() {
		var err error
		for err == nil {
			select {
			case <-stop:
				stopped <- nil
				return
			default:
			}
			if err = os.WriteFile(link, []byte("public"), 0o600); err == nil {
				err = os.Rename(link, file)
			}
			if err == nil {
				err = os.Symlink(secret, link)
			}
			if err == nil {
				err = os.Rename(link, file)
			}
		}
		stopped <- err
	}()
	for range 2000 {
		var buf bytes.Buffer
		if err := Write(t.Context(), &buf, dir); err != nil {
			t.Error(err)
			break
		}
		if bytes.Contains(buf.Bytes(), []byte("SECRET")) {
			t.Error("the archive has a file from outside of the volume")
			break
		}
	}
	close(stop)
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}

// TestStaysInside: an archive of somebody else's writes nothing outside of the directory.
func TestStaysInside(t *testing.T) {
	for name, headers := range map[string][]tar.Header{
		"a name with dots":       {{Name: "../out", Typeflag: tar.TypeReg}},
		"a slash and dots":       {{Name: "/../out", Typeflag: tar.TypeReg}},
		"parents through a link": {{Name: "up", Linkname: "..", Typeflag: tar.TypeSymlink}, {Name: "up/new/out", Typeflag: tar.TypeReg}},
		"through a link":         {{Name: "up", Linkname: "..", Typeflag: tar.TypeSymlink}, {Name: "up/out", Typeflag: tar.TypeReg}},
		"a hard link":            {{Name: "here", Linkname: "../secret", Typeflag: tar.TypeLink}},
		"a directory elsewhere":  {{Name: "up", Linkname: "..", Typeflag: tar.TypeSymlink}, {Name: "up", Typeflag: tar.TypeDir, Mode: 0o777}},
		"a kind of its own":      {{Name: "x", Typeflag: 'Z'}},
	} {
		parent := t.TempDir()
		dir := filepath.Join(parent, "dir")
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(parent, "secret"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		var buf bytes.Buffer
		w := tar.NewWriter(&buf)
		for _, h := range headers {
			h.Uid, h.Gid = os.Getuid(), os.Getgid()
			if err := w.WriteHeader(&h); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if err := Read(t.Context(), &buf, dir); err == nil {
			t.Errorf("%s: accepted", name)
		}
		if there, err := os.ReadDir(parent); err != nil || len(there) != 2 {
			t.Errorf("%s: there is %v, %v", name, there, err)
		}
	}
}
