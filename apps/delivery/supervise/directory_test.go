package supervise

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// directory has h1 serve a directory with these files. The function copies it on a peer, into that peer's Job.Dir.
func directory(t *testing.T, on string, files ...string) (h1 *site, dir string, _ func() *delivery.DirectoryCopy) {
	h1, dir = newSite(t, ""), t.TempDir()
	for _, name := range files {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		must(t, os.WriteFile(filepath.Join(dir, name), []byte("one"), 0o644))
	}
	h1.put("site", "", fmt.Sprintf("directory: {peer: h1, path: %q}", dir))
	source, _, err := h1.get(delivery.SiteNamespace, "site")
	must(t, err)
	server := httptest.NewTLSServer(h1)
	t.Cleanup(server.Close)
	leader := New(Config{Self: on, Remote: func(_ string, r *http.Request) (*http.Response, error) {
		r.URL.Host = server.Listener.Addr().String()
		return server.Client().Transport.RoundTrip(r)
	}})
	work := t.TempDir()
	return h1, dir, func() *delivery.DirectoryCopy {
		c := leader.copyDirectory(t.Context(), source.Source, work)
		c.Archive = filepath.Join(work, c.Archive)
		return c
	}
}

func listed(t *testing.T, c *delivery.DirectoryCopy) (text string) {
	t.Helper()
	if c.Error != "" {
		t.Fatal(c.Error)
	}
	file, err := os.Open(c.Archive)
	must(t, err)
	defer file.Close()
	for archive := tar.NewReader(file); ; {
		header, err := archive.Next()
		if err == io.EOF {
			return text
		}
		must(t, err)
		data, err := io.ReadAll(archive)
		must(t, err)
		text += header.Name + "=" + header.Linkname + string(data) + " "
	}
}

func TestADirectoryIsCopiedWhenItHasChanged(t *testing.T) {
	for _, leader := range []string{"h1", "h2"} {
		t.Run(leader, func(t *testing.T) {
			t.Parallel()
			_, dir, take := directory(t, leader, "apps/a.yaml", ".git/config")
			must(t, os.Symlink("../outside", dir+"/link"))
			first := take()
			if got := listed(t, first); got != "apps/= apps/a.yaml=one link=../outside " {
				t.Errorf("the copy has %q", got)
			}
			before, err := os.Stat(first.Archive)
			must(t, err)
			must(t, os.WriteFile(dir+"/.git/FETCH_HEAD", nil, 0o644))
			again := take()
			if after, err := os.Stat(again.Archive); *again != *first || err != nil || !after.ModTime().Equal(before.ModTime()) {
				t.Errorf("an unchanged directory was copied again: %+v, %v", again, err)
			}

			file, err := os.Stat(dir + "/apps/a.yaml")
			must(t, errors.Join(err, os.WriteFile(dir+"/apps/a.yaml", []byte("two"), 0o644)))
			must(t, os.Chtimes(dir+"/apps/a.yaml", file.ModTime(), file.ModTime()))
			if got := listed(t, take()); !strings.Contains(got, "a.yaml=two") || !gone(first.Archive)() {
				t.Errorf("after a change that kept size and time, the copy has %q, or the old one is left", got)
			}
		})
	}
}

func TestDirectoriesThatAreRefused(t *testing.T) {
	for want, spoil := range map[string]func(h1 *site, dir string) error{
		"mount its disk": func(_ *site, dir string) error { return os.Remove(dir + "/a.yaml") },
		"does not exist": func(_ *site, dir string) error { return os.RemoveAll(dir) },
		"a pipe":         func(_ *site, dir string) error { return syscall.Mkfifo(dir+"/pipe", 0o600) },
		"256 MiB":        func(_ *site, dir string) error { return os.Truncate(dir+"/a.yaml", maxBytes+1) },
		"no such Source names a directory of this peer": func(h1 *site, dir string) error {
			h1.put("site", "", fmt.Sprintf("directory: {peer: h3, path: %q}", dir))
			return nil
		},
	} {
		h1, dir, take := directory(t, "h2", "a.yaml", "lost+found/1")
		must(t, spoil(h1, dir))
		if c := take(); !strings.Contains(c.Error, want) || c.Fingerprint != "" {
			t.Errorf("%+v, want an error with %q", c, want)
		}
	}
}

func TestAWriteDuringTheCopySpoilsIt(t *testing.T) {
	_, dir, _ := directory(t, "h1", "a.yaml")
	root, err := os.OpenRoot(dir)
	must(t, err)
	defer root.Close()
	fingerprint, err := tree{root}.fingerprint(t.Context())
	must(t, errors.Join(err, os.WriteFile(dir+"/b.yaml", nil, 0o644)))
	if err := (tree{root}).archive(t.Context(), io.Discard, fingerprint); !errors.Is(err, errWritten) {
		t.Errorf("got %v", err)
	}
}
