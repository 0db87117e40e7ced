package fileops

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestRequests(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	if err := errors.Join(os.Symlink(outside, dir+"/link"), unix.Mkfifo(dir+"/pipe", 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		Request
		text string
		want error
	}{
		{Request{Op: Mkdir, Path: "d"}, "", nil},
		{Request{Op: Mkdir, Path: "d"}, "", unix.EEXIST},
		{Request{Op: Put, Path: "d/a", IfMatch: `"0"`}, "x", ErrChanged},
		{Request{Op: Put, Path: "d/a", IfNoneMatch: "*"}, "longer", nil},
		{Request{Op: Put, Path: "d/a"}, "long", nil},
		{Request{Op: Put, Path: "d/a", IfNoneMatch: "*"}, "x", ErrChanged},
		{Request{Op: Delete, Path: "d/a", IfMatch: `"0"`}, "", ErrChanged},
		{Request{Op: Delete, Path: "d"}, "", unix.ENOTEMPTY},
		{Request{Op: Get, Path: "d/a"}, "long", nil},
		{Request{Op: Delete, Path: "d/a"}, "", nil},
		{Request{Op: List, Path: "d"}, `{"items":[]}`, nil},
		{Request{Op: Get, Path: "pipe"}, "", ErrIrregular},
		{Request{Op: List, Path: "pipe"}, "", unix.ENOTDIR},
		{Request{Op: List, Path: "link"}, "", unix.ENOTDIR},
		{Request{Op: List, Path: ".."}, "", unix.EXDEV},
		{Request{Op: Get, Path: "link/a"}, "", unix.ELOOP},
		{Request{Op: Put, Path: "link"}, "x", ErrIrregular},
		{Request{Op: Put, Path: "link/a"}, "x", unix.ENOTDIR},
		{Request{Op: Delete, Path: "link"}, "", nil},
	} {
		var content io.ReadCloser
		var err error
		if c.Body, c.Size = strings.NewReader(c.text), int64(len(c.text)); c.Op == Get || c.Op == List {
			_, content, err = Read(dir, c.Request)
		} else {
			_, err = Write(dir, c.Request)
		}
		if !errors.Is(err, c.want) {
			t.Errorf("%s %s: %v, want %v", c.Op, c.Path, err, c.want)
		}
		if content != nil {
			if got, err := io.ReadAll(content); errors.Join(err, content.Close()) != nil || string(got) != c.text {
				t.Errorf("%s %s: %q, %v", c.Op, c.Path, got, err)
			}
		}
	}
}

func TestAFileThatChangesIsNotReadToItsEnd(t *testing.T) {
	dir := t.TempDir()
	f, err := Write(dir, Request{Op: Put, Path: "a", Body: strings.NewReader("one"), Size: 3})
	if err != nil {
		t.Fatal(err)
	}
	_, content, err := Read(dir, Request{Op: Get, Path: "a", IfMatch: f.ETag})
	if err := errors.Join(err, os.WriteFile(dir+"/a", []byte("another"), 0)); err != nil {
		t.Fatal(err)
	}
	defer content.Close()
	if got, err := io.ReadAll(content); len(got) > 0 || err != ErrChanged {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestPagesHaveEveryFileInOrder(t *testing.T) {
	dir := t.TempDir()
	const files = 2*maxItems + 10
	for i := range files {
		if err := os.Symlink("x", fmt.Sprintf("%s/\xff &%05d", dir, i*7919%files)); err != nil {
			t.Fatal(err)
		}
	}
	seen := 0
	for page := (Listing{Truncated: true}); page.Truncated; {
		after, bad := url.QueryUnescape(page.Next)
		_, content, err := Read(dir, Request{Op: List, After: after})
		if page = (Listing{}); errors.Join(bad, err) != nil || json.NewDecoder(content).Decode(&page) != nil {
			t.Fatal("no listing: ", bad, err)
		}
		for _, f := range page.Items {
			if !strings.HasSuffix(f.Name, fmt.Sprintf("%05d", seen)) {
				t.Fatalf("file %d is %q", seen, f.Name)
			}
			seen++
		}
	}
	if seen != files {
		t.Errorf("%d of %d files are listed", seen, files)
	}
}
