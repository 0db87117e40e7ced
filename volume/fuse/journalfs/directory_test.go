package journalfs

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

// filledOnBtrfs returns the mount of a served volume with so many files.
func filledOnBtrfs(t *testing.T, files int) string {
	privileged.Require(t)
	image, disk := filepath.Join(t.TempDir(), "image"), must(os.MkdirTemp("", "disk"))
	script := `truncate -s 200M "$0"; mkfs.btrfs -q "$0"; mount -o loop "$0" "$1"`
	if out, err := exec.Command("sh", "-ec", script, image, disk).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() { must(0, unix.Unmount(disk, unix.MNT_DETACH)); must(0, os.Remove(disk)) })
	t.Setenv("TMPDIR", disk)
	mount := serve(t).mount
	for i := range files {
		must(0, os.WriteFile(fmt.Sprintf("%s/file-%04d", mount, i), nil, 0o644))
	}
	return mount
}

// next returns what one getdents with a buffer of that size finds.
func next(dir *os.File, size int) (entries []fuse.DirEntry) {
	data := make([]byte, size)
	for data = data[:must(unix.Getdents(int(dir.Fd()), data))]; len(data) > 0; {
		var e fuse.DirEntry
		data = data[e.Parse(data):]
		entries = append(entries, e)
	}
	return entries
}

func TestALoopThatReplacesFilesEnds(t *testing.T) {
	const files = 400
	mount := filledOnBtrfs(t, files)
	for _, size := range []int{100, 5000} { // the kernel uses a part of an answer, or needs more than one
		dir, edits := must(os.Open(mount)), 0
		for entries := next(dir, size); len(entries) > 0 && edits <= files; entries = next(dir, size) {
			for _, e := range entries {
				if e.Name[0] != '.' {
					must(0, os.WriteFile(mount+"/new", nil, 0o644))
					must(0, os.Rename(mount+"/new", mount+"/"+e.Name))
					edits++
				}
			}
		}
		if dir.Close(); edits != files {
			t.Errorf("with a buffer of %d bytes: %d edits of %d files", size, edits, files)
		}
	}
}

func TestSeekdirAndRewinddir(t *testing.T) {
	mount := filledOnBtrfs(t, 300)
	dir := must(os.Open(mount))
	defer dir.Close()
	rest := func(offset uint64) (all []fuse.DirEntry) {
		must(unix.Seek(int(dir.Fd()), int64(offset), io.SeekStart))
		for entries := next(dir, 700); len(entries) > 0; entries = next(dir, 700) {
			all = append(all, entries...)
		}
		return all
	}
	all := rest(0)
	for _, i := range []int{250, 3, 301, 4} {
		if have := rest(all[i].Off); !slices.Equal(have, all[i+1:]) {
			t.Errorf("after entry %d of %d there are %d", i, len(all), len(have))
		}
	}
	must(unix.Seek(int(dir.Fd()), 0, io.SeekStart))
	next(dir, 100)
	must(0, os.WriteFile(mount+"/late", nil, 0o644))
	if have := rest(0); len(all) != 302 || len(have) != 303 {
		t.Errorf("%d entries, and %d after a rewind", len(all), len(have))
	}
}
