package fill

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/longpath"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
)

// walk calls each for a source and all below it, by name, with the path from the source. A link to the source is
// followed, and no other. A source that is missing has nothing.
func walk(source string, each func(path, relative string, entry longpath.Entry) error) error {
	root, err := filepath.EvalSymlinks(source)
	if errors.Is(err, fs.ErrNotExist) {
		return missing(source)
	}
	if err != nil {
		return err
	}
	return longpath.Walk(root, func(path string, entry longpath.Entry, err error) error {
		if err != nil {
			return err
		}
		return each(path, strings.TrimPrefix(path, root), entry)
	})
}

// missing is an error if a source that does not exist is a link: it may lead to a disk that is not mounted.
func missing(source string) error {
	if target, err := os.Readlink(source); err == nil {
		return fmt.Errorf("it is a link to %s, which does not exist", target)
	}
	return nil
}

// Blank tells whether a source has no data: it is missing, or a directory with at most the files that keep it in Git.
func Blank(source string) bool {
	entries, err := os.ReadDir(source)
	return (err == nil || errors.Is(err, fs.ErrNotExist)) && !slices.ContainsFunc(entries, func(entry fs.DirEntry) bool {
		return entry.IsDir() || !slices.Contains([]string{".gitkeep", ".keep", ".gitignore", ".placeholder"}, entry.Name())
	})
}

// lookedAt is how many entries a fingerprint has at most, so that a photo library does not slow each `up`.
const lookedAt = 20_000

// empty begins the fingerprint of a directory without entries, and is all of that of a source that is missing.
const empty = "empty"

// summary is what a look at a source has found.
type summary struct {
	fingerprint string // of names, owners, modes, sizes and times
	entries     int    // 0: the source is missing, or an empty directory
	bytes       int64
	partial     bool // there are more entries
}

func look(source string) (s summary, err error) {
	hash := sha256.New()
	err = walk(source, func(_, relative string, entry longpath.Entry) error {
		if s.partial = s.entries == lookedAt; s.partial {
			return fs.SkipAll
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if relative != "" || !entry.IsDir() {
			s.entries++
		}
		stat := info.Sys().(*syscall.Stat_t)
		fmt.Fprintln(hash, strconv.Quote(relative), info.Mode(), stat.Uid, stat.Gid)
		if !entry.IsDir() { // a directory's time changes with an editor's temporary files
			s.bytes += info.Size()
			fmt.Fprintln(hash, info.Size(), info.ModTime().Unix())
		}
		s.fingerprint = fmt.Sprintf("%x", hash.Sum(nil)[:8])
		return nil
	})
	if s.entries == 0 {
		s.fingerprint = strings.TrimSuffix(empty+"-"+s.fingerprint, "-")
	}
	return s, err
}

// identify returns what tells a directory from all others, whatever it is called; "": its file system does not say.
// Inode numbers alone are used again.
func identify(dir string) string {
	var stat unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_INO|unix.STATX_BTIME, &stat) != nil || stat.Mask&unix.STATX_BTIME == 0 {
		return ""
	}
	return fmt.Sprintf("%d@%d.%09d", stat.Ino, stat.Btime.Sec, stat.Btime.Nsec)
}

// coverError is that a directory only stands in the place of a live folder's files.
type coverError struct{ dir string }

func (e coverError) Error() string {
	return fmt.Sprintf("%s is left from a live folder, and lacks its files: follow %s in it, or move it away", e.dir, folder.Notice)
}

// readable is an error if this user cannot read all of a source, or if that has a cover. bytes is what a copy
// takes at least: holes and further hard links take nothing.
func readable(ctx context.Context, source string) (bytes int64, err error) {
	linked := map[[2]uint64]bool{}
	err = walk(source, func(path, relative string, entry longpath.Entry) error {
		if entry.Name() == folder.Notice && !strings.Contains(relative, ".rookery-kept-") { // else the user has set it aside
			return coverError{filepath.Dir(path)}
		}
		if entry.Type().IsRegular() {
			if err := unix.Faccessat(unix.AT_FDCWD, entry.Short, unix.R_OK, unix.AT_EACCESS); err != nil {
				return &fs.PathError{Op: "read", Path: path, Err: err}
			}
			info, err := entry.Info()
			if err != nil {
				return err
			}
			stat := info.Sys().(*syscall.Stat_t)
			id := [2]uint64{uint64(stat.Dev), stat.Ino}
			if !linked[id] {
				bytes += min(stat.Size, stat.Blocks*512)
			}
			if stat.Nlink > 1 {
				linked[id] = true
			}
		}
		return ctx.Err()
	})
	return bytes, err
}

// pack writes what a volume begins with as a tar archive. After an error the archive lacks its end.
func pack(ctx context.Context, w io.Writer, source string) error {
	info, err := os.Stat(source)
	if err == nil && info.IsDir() {
		return archive.Write(ctx, w, source)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = missing(source)
	}
	if err != nil {
		return err
	}
	out := tar.NewWriter(w)
	// As Docker makes a missing directory.
	err = out.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "./", Mode: 0o755, ModTime: time.Now()})
	if err == nil && info != nil {
		err = packFile(out, source, info)
	}
	if err != nil {
		return err
	}
	return out.Close()
}

func packFile(out *tar.Writer, source string, info fs.FileInfo) error {
	header, err := tar.FileInfoHeader(info, "")
	if err != nil {
		return err
	}
	header.Name, header.Format = compose.ClaimedFile, tar.FormatPAX
	file, err := os.Open(source)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := out.WriteHeader(header); err != nil {
		return err
	}
	_, err = io.Copy(out, file)
	return err
}
