package adminapi

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

// endless is an archive without an end. It notes how many blocks were free at its last read.
type endless struct {
	dir  string
	disk unix.Statfs_t
}

func (e *endless) Read(p []byte) (int, error) { return len(p), unix.Statfs(e.dir, &e.disk) }

func TestAnImageArchiveDoesNotFillTheDisk(t *testing.T) {
	privileged.Require(t)
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=128m"); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(dir, unix.MNT_DETACH)
	archive := &endless{dir: dir}
	_, err := (&Server{Images: Images{Spool: dir}}).spool(archive)
	left, _ := os.ReadDir(dir)
	if free := int64(archive.disk.Bavail) * int64(archive.disk.Bsize); !errors.Is(err, unix.ENOSPC) || free < 1<<20 || len(left) > 0 {
		t.Errorf("%v, with %d bytes free and the files %v left", err, free, left)
	}
}
