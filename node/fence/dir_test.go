package fence

import (
	"os"
	"path/filepath"
	"testing"
)

// The lease is not written to a disk, nor to a directory that somebody else has made.
func TestDir(t *testing.T) {
	disk, memory := t.TempDir(), "/dev/shm"
	data := t.TempDir()
	first := dirIn(disk, memory, data)
	t.Cleanup(func() { os.Remove(first) })
	if filepath.Dir(first) != memory || dirIn(disk, memory, data) != first {
		t.Errorf("it is %s", first)
	}
	if other := dirIn(memory, disk, data); other != first {
		t.Errorf("with /run in memory it is %s", other)
	}
	if err := os.Chmod(first, 0o777); err != nil {
		t.Fatal(err)
	}
	if dir := dirIn(disk, memory, data); filepath.Dir(dir) != disk {
		t.Errorf("in the place of somebody else's directory it is %s", dir)
	}
	if dir := dirIn(disk, disk, data); filepath.Dir(dir) != disk {
		t.Errorf("without a file system in memory it is %s", dir)
	}
}
