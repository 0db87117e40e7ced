package reset

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

func TestSort(t *testing.T) {
	const dir = "/var/lib/rookery"
	for _, tt := range []struct{ mounts, own, others string }{
		{"/ /var /proc", "", ""},
		{"/ " + dir + " " + dir + "-old/pods/x", "", ""}, // a disk of its own, and another directory
		{dir + "/pods/1/volumes/a " + dir + "/pods/1/volumes/a/b", dir + "/pods/1/volumes/a/b " + dir + "/pods/1/volumes/a", ""},
		{dir + "/volumes/replicated/pool", dir + "/volumes/replicated/pool", ""},
		{dir + "/volumes/replicated/pool/.rookery-anchor", dir + "/volumes/replicated/pool/.rookery-anchor", ""},
		{dir + "/volumes " + dir + "/pods/1/volumes/a " + dir + "/volumes/local/pvc-1/data/photos", dir + "/pods/1/volumes/a", dir + "/volumes " + dir + "/volumes/local/pvc-1/data/photos"},
	} {
		var mounts []*mountinfo.Info
		for _, at := range strings.Fields(tt.mounts) {
			mounts = append(mounts, &mountinfo.Info{Mountpoint: at})
		}
		own, others := sort(dir, mounts)
		if !slices.Equal(own, strings.Fields(tt.own)) || !slices.Equal(others, strings.Fields(tt.others)) {
			t.Errorf("%s: ours are %q, others %q", tt.mounts, own, others)
		}
	}
}

// What others have mounted is not deleted, and neither is anything else then.
func TestSomebodyElsesFilesStay(t *testing.T) {
	privileged.Require(t)
	photos, data := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(photos, "one.jpg"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	at := filepath.Join(data, "volumes", "local", "pvc-1", "data")
	if err := os.MkdirAll(at, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount(photos, at, "", unix.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	unmounted := false
	defer func() {
		if !unmounted {
			_ = unix.Unmount(at, 0)
		}
	}()
	link := filepath.Join(t.TempDir(), "rookery")
	if err := os.Symlink(data, link); err != nil {
		t.Fatal(err)
	}
	cfg := Config{Log: slog.New(slog.DiscardHandler)}
	for _, cfg.DataDir = range []string{link, data + "/", data} { // as people write it
		if err := Run(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), at) {
			t.Fatalf("%s with a mount of somebody else's: %v", cfg.DataDir, err)
		}
	}
	if _, err := os.Stat(filepath.Join(at, "one.jpg")); err != nil {
		t.Error(err)
	}
	if err := unix.Unmount(at, 0); err != nil {
		t.Fatal(err)
	}
	unmounted = true
	if err := Run(t.Context(), cfg); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(data); !os.IsNotExist(err) {
		t.Errorf("the data directory is still there: %v", err)
	}
	if _, err := os.Stat(filepath.Join(photos, "one.jpg")); err != nil {
		t.Error(err)
	}
}
