package btrfs

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// A freeze waits for everybody who has write access. A read-only mount gives none.
func TestScrubHoldsUpNoFreeze(t *testing.T) {
	s := open(t, small(t))
	check(t, file(filepath.Join(made(t, s, "a", 0), "file"), 1<<20), s.Sync())
	reader := &Store{top: t.TempDir(), sysfs: s.sysfs, image: true}
	check(t, unix.Mount(s.top, reader.top, "", unix.MS_BIND, ""))
	defer func() { check(t, unmount(reader.top)) }()
	check(t, unix.Mount("", reader.top, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""))
	if whole, err := reader.Scrub(t.Context(), true); err != nil || !whole {
		t.Errorf("whole: %t, %v", whole, err)
	}
}

func TestScrubMendsMetadataAndFindsData(t *testing.T) {
	cfg := small(t)
	s := open(t, cfg)
	const name, content = "a name in the metadata", "content in the data"
	data := append([]byte(content), make([]byte, 64<<10)...)
	check(t, os.WriteFile(filepath.Join(made(t, s, "a", 0), name), data, 0o600), s.Sync())
	image, err := os.OpenFile(filepath.Join(cfg.Dir, "pool.img"), os.O_RDWR|os.O_SYNC, 0)
	check(t, err)
	defer image.Close()
	blocks, err := os.ReadFile(image.Name())
	check(t, err)
	for _, text := range []string{name, content} {
		offset, now := int64(bytes.LastIndex(blocks, []byte(text))), make([]byte, len(text))
		_, err := image.WriteAt([]byte("?"), offset)
		check(t, err)
		whole, err := s.Scrub(t.Context(), false)
		_, unread := image.ReadAt(now, offset)
		if check(t, err, unread); whole != (text == name) || whole != (string(now) == text) {
			t.Errorf("%s is now %q, and the pool is whole: %t", text, now, whole)
		}
	}
}
