package journalfs

import (
	"fmt"
	"io"
	"os"
	"slices"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// filledOnBtrfs returns the mount of a served volume with so many files.
func filledOnBtrfs(t *testing.T, files int) string {
	useBtrfs(t)
	mount := serve(t).mount
	for i := range files {
		must(0, os.WriteFile(fmt.Sprintf("%s/file-%04d", mount, i), nil, 0o644))
	}
	return mount
}

// next returns what one getdents with a buffer of that size finds.
func next(dir, size int) (entries []fuse.DirEntry) {
	data := make([]byte, size)
	n, _ := unix.Getdents(dir, data) // it fails for a directory that was removed
	for data = data[:max(n, 0)]; len(data) > 0; {
		var e fuse.DirEntry
		data = data[e.Parse(data):]
		entries = append(entries, e)
	}
	return entries
}

func openDir(path string) int { return must(unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)) }

func TestALoopThatReplacesFilesEnds(t *testing.T) {
	const files = 400
	for name, c := range map[string]struct {
		cached  bool
		between func(mount string, dir int)
	}{
		"uncached":                    {false, func(string, int) {}},
		"cached":                      {true, func(string, int) {}},
		"while another program lists": {true, func(mount string, _ int) { must(os.ReadDir(mount)) }},
		"when the cache is lost":      {true, func(_ string, dir int) { must(0, unix.Fadvise(dir, 0, 0, unix.FADV_DONTNEED)) }},
	} {
		t.Run(name, func(t *testing.T) {
			mount := filledOnBtrfs(t, files)
			for _, size := range []int{100, 5000} { // the kernel uses a part of an answer, or needs more than one
				if c.cached {
					must(os.ReadDir(mount))
				}
				dir, edits := openDir(mount), 0
				for entries := next(dir, size); len(entries) > 0 && edits <= files; entries = next(dir, size) {
					for _, e := range entries {
						if e.Name[0] != '.' {
							must(0, os.WriteFile(mount+"/new", nil, 0o644))
							must(0, os.Rename(mount+"/new", mount+"/"+e.Name))
							edits++
						}
					}
					c.between(mount, dir)
				}
				if unix.Close(dir); edits != files {
					t.Errorf("with a buffer of %d bytes: %d edits of %d files", size, edits, files)
				}
			}
		})
	}
}

func TestSeekdirAndRewinddir(t *testing.T) {
	mount := filledOnBtrfs(t, 300)
	dir := openDir(mount)
	defer unix.Close(dir)
	rest := func(offset uint64) (all []fuse.DirEntry) {
		must(unix.Seek(dir, int64(offset), io.SeekStart))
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
	must(unix.Seek(dir, 0, io.SeekStart))
	next(dir, 100)
	must(0, os.WriteFile(mount+"/late", nil, 0o644))
	if have := rest(0); len(all) != 302 || len(have) != 303 {
		t.Errorf("%d entries, and %d after a rewind", len(all), len(have))
	}
}
