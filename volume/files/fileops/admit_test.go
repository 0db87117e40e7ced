package fileops

import (
	"errors"
	"log/slog"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

func TestMain(m *testing.M) { os.Exit(volumetest.Main(m)) }

func TestAnUploadHasToFitItsPool(t *testing.T) {
	privileged.Require(t)
	dir := t.TempDir()
	store, err := btrfs.Open(btrfs.Config{Dir: dir, Log: slog.New(slog.DiscardHandler), Step: 128 << 20, Reserve: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(store.Close(), unix.Unmount(dir+"/pool", 0)); err != nil {
			t.Error(err)
		}
	})
	unmade := store.Create(t.Context(), "data", 0)
	path, err := store.Path("data")
	if err := errors.Join(unmade, err); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		size, room int64
		want       error
	}{{2 << 20, 0, nil}, {4 << 30, 5 << 30, nil}, {4 << 30, 3 << 30, unix.ENOSPC}, {4 << 30, 0, unix.ENOSPC}} {
		if err := Admit(path, Request{Op: Put, Path: "file", Size: c.size}, c.room); !errors.Is(err, c.want) {
			t.Errorf("%d bytes with room for %d: %v", c.size, c.room, err)
		}
	}
}
