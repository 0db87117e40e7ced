package mounts

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// packed is an archive whose files have zeros.
func packed(t *testing.T, headers ...tar.Header) []byte {
	t.Helper()
	var file bytes.Buffer
	compressed := gzip.NewWriter(&file)
	out := tar.NewWriter(compressed)
	for _, h := range headers {
		h.Uid, h.Gid = os.Getuid(), os.Getgid()
		err := out.WriteHeader(&h)
		if _, failed := out.Write(make([]byte, h.Size)); errors.Join(err, failed) != nil {
			t.Fatal(err, failed)
		}
	}
	if err := errors.Join(out.Close(), compressed.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func TestUnpackStaysWithinItsBounds(t *testing.T) {
	for says, headers := range map[string][]tar.Header{
		"":                {{Name: "bin/run", Mode: 0o4750, Size: 3}, {Name: "link", Typeflag: tar.TypeSymlink, Linkname: "/etc"}},
		"escapes":         {{Name: "../out"}},
		"link":            {{Name: "link", Typeflag: tar.TypeSymlink, Linkname: ".."}, {Name: "link/out"}},
		"too long":        {{Name: strings.Repeat("a/", 3000) + "a"}},
		"more than 8 MiB": {{Name: "large", Size: podoptions.MaxUnpacked + 1}},
		"not a directory": {{Name: "pipe", Typeflag: tar.TypeFifo}},
	} {
		dir := filepath.Join(t.TempDir(), "copy")
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		err := writeCopy(dir, map[string]file{"a": {data: packed(t, headers...)}}, &podoptions.Copy{Unpack: "a"})
		if (err == nil) != (says == "") || err != nil && !strings.Contains(err.Error(), says) {
			t.Errorf("got %v, want an error with %q", err, says)
		}
		if _, err := os.Stat(filepath.Join(dir, "../out")); err == nil {
			t.Errorf("%s: a file was made outside", says)
		}
		if info, err := os.Stat(filepath.Join(dir, "bin/run")); says == "" && (err != nil || info.Mode() != 0o750 || info.Size() != 3) {
			t.Errorf("the file is %v, %v", info, err)
		}
	}
}

func TestLinksOfAnImageLeadIntoTheImage(t *testing.T) {
	image := t.TempDir()
	if err := errors.Join(os.MkdirAll(image+"/etc/own", 0o755), os.Symlink("/etc", image+"/data")); err != nil {
		t.Fatal(err)
	}
	mounted := func() (string, error) { return image, nil }
	fd, err := openInImage(mounted, "/data")
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	if _, err := os.Stat(beneath.Self(fd) + "/own"); err != nil {
		t.Errorf("it is not the image's directory: %v", err)
	}
	if fd, err := openInImage(mounted, "/missing"); fd != -1 || err != nil {
		t.Errorf("a missing path gives %d, %v", fd, err)
	}
}
