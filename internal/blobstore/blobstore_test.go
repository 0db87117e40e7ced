package blobstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

// TestStores is what each kind of store has to do.
func TestStores(t *testing.T) {
	t.Run("directory", func(t *testing.T) { suite(t, t.TempDir()) })
	t.Run("S3", func(t *testing.T) {
		b, endpoint := newBucket(t, "site")
		b.files["elsewhere/file"] = []byte("not ours")
		suite(t, "s3://site/a/b?endpoint="+endpoint)
		if len(b.uploads) > 0 {
			t.Errorf("%d uploads were left half done", len(b.uploads))
		}
	})
}

func suite(t *testing.T, address string) {
	s, err := Open(address)
	if err != nil {
		t.Fatal(err)
	}
	conform(t, s)
}

func TestRemote(t *testing.T) {
	dir := Directory(t.TempDir())
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { Serve(dir, w, r) }))
	defer server.Close()
	conform(t, Remote{Peer: server.Listener.Addr().String(), Path: "/",
		Do: func(_ string, r *http.Request) (*http.Response, error) { return server.Client().Do(r) }})
}

func TestALargeFileDoesNotFillTheDisk(t *testing.T) {
	privileged.Require(t)
	const size = 128 << 20
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", size)); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(dir, unix.MNT_DETACH)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		Serve(Directory(dir), w, r)
	}))
	defer server.Close()
	remote := Remote{Peer: server.Listener.Addr().String(), Path: "/",
		Do: func(_ string, r *http.Request) (*http.Response, error) { return server.Client().Do(r) }}
	err := Directory(dir).Put(t.Context(), "large", bytes.NewReader(make([]byte, size-1<<20)), 0)
	if spare, unknown := Spare(t.Context(), remote); !errors.Is(err, unix.ENOSPC) || spare != size-size/20 {
		t.Errorf("%v; then %d bytes are spare (%v)", err, spare, unknown)
	}
}

func conform(t *testing.T, s Store) {
	ctx := t.Context()
	names := func() (names string) {
		all, err := s.List(ctx)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range all {
			names += f.Name + " "
		}
		return names
	}
	large := bytes.Repeat([]byte("0123456789abcdef"), 1<<20) // more than one part
	for name, data := range map[string][]byte{"large": large, "empty": {}, "with space": []byte("x")} {
		if err := s.Put(ctx, name, bytes.NewReader(data), 1<<30); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		r, err := s.Get(ctx, name)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got, err := io.ReadAll(r)
		if err != nil || !bytes.Equal(got, data) {
			t.Errorf("%s: got %d bytes of %d, %v", name, len(got), len(data), err)
		}
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	}
	if got := names(); got != "empty large with space " {
		t.Errorf("there is %s", got)
	}

	// What is cut off, or given up, is not there, and leaves alone what was.
	stopped, cancel := context.WithCancel(ctx)
	for name, put := range map[string]func() error{
		"half":  func() error { return s.Put(ctx, "half", io.MultiReader(bytes.NewReader(large), cut{}), 1<<30) },
		"empty": func() error { return s.Put(ctx, "empty", io.MultiReader(bytes.NewReader(large[:100]), cut{}), 1<<30) },
		"given up": func() error {
			return s.Put(stopped, "given up", io.MultiReader(bytes.NewReader(large), do(cancel), bytes.NewReader(large)), 1<<30)
		},
	} {
		if err := put(); err == nil {
			t.Errorf("%s was stored", name)
		}
	}
	if got := names(); got != "empty large with space " {
		t.Errorf("after what was cut off there is %s", got)
	}

	if _, err := s.Get(ctx, "other"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("an absent file: %v", err)
	}
	for range 2 {
		if err := s.Remove(ctx, "large"); err != nil {
			t.Error(err)
		}
	}
	if got := names(); got != "empty with space " {
		t.Errorf("after one was removed there is %s", got)
	}
	for _, name := range []string{"", "../x", "a/b", ".hidden"} {
		_, get := s.Get(ctx, name)
		for what, err := range map[string]error{"put": s.Put(ctx, name, bytes.NewReader(nil), 0), "get": get, "remove": s.Remove(ctx, name)} {
			if !errors.Is(err, fs.ErrInvalid) {
				t.Errorf("%s %q: %v", what, name, err)
			}
		}
	}
}

// cut is a line that breaks.
type cut struct{}

func (cut) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }

// do calls a function when it is read.
type do func()

func (f do) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestSplit(t *testing.T) {
	for address, want := range map[string][2]string{
		"/backup/file":             {"/backup", "file"},
		"/file":                    {"/", "file"},
		"file":                     {".", "file"},
		"s3://b/p/file?region=a/b": {"s3://b/p?region=a/b", "file"},
		"s3://b/file":              {"s3://b", "file"},
	} {
		if store, name := Split(address); store != want[0] || name != want[1] {
			t.Errorf("%s: %q and %q, want %q", address, store, name, want)
		}
	}
}
