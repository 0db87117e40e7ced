package embedded

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"
)

// Unpack returns the path of the program in the cache, and unpacks it first if necessary.
func (p Program) Unpack() (path string, err error) {
	program, dir, err := p.open()
	if err != nil {
		return "", err
	}
	return p.unpack(program, dir)
}

// Bytes returns the program itself, for one that is small and does not run from the cache.
func (p Program) Bytes() ([]byte, error) {
	packed, err := files.ReadFile(p.file())
	if err != nil {
		return nil, p.missing(err)
	}
	zr, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, fmt.Errorf("unpack %s: %w", p, err)
	}
	defer zr.Close()
	program, err := zr.DecodeAll(packed, nil)
	if err != nil {
		return nil, fmt.Errorf("unpack %s: %w", p, err)
	}
	return program, nil
}

func (p Program) missing(err error) error {
	return fmt.Errorf("this rookery was built without its program %s (%w): build it with `make build`", p, err)
}

func (p Program) open() (program *io.SectionReader, dir string, err error) {
	file, err := files.Open(p.file())
	if err != nil {
		return nil, "", p.missing(err)
	}
	info, err := file.Stat()
	if err != nil {
		return nil, "", fmt.Errorf("read embedded %s: %w", p, err)
	}
	dir, err = p.cacheDir()
	return io.NewSectionReader(file.(io.ReaderAt), 0, info.Size()), dir, err
}

// cacheDir is a directory of this user's own: root's must not be one that
// another user could have prepared.
func (p Program) cacheDir() (string, error) {
	base, err := os.UserCacheDir()
	if err != nil { // no HOME, as under some init systems
		base = filepath.Join("/var/cache", fmt.Sprint(os.Getuid()))
	}
	dir := filepath.Join(base, "rookery")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("make room to unpack %s: %w; set XDG_CACHE_HOME to a directory that can be written", p, err)
	}
	return dir, nil
}

// find returns where the program is unpacked in dir, and whether a whole copy is there. The file
// is named by the checksum that the packed program ends with; it gets its name when
// it is on the disk, so that one of the right size is whole. Neither is read at each call, but
// for their ends: on a small board that would take longer than most commands.
func (p Program) find(program *io.SectionReader, dir string) (path string, whole bool, _ error) {
	start, sum := make([]byte, min(zstd.HeaderMaxSize, program.Size())), make([]byte, 4)
	if _, err := program.ReadAt(start, 0); err != nil {
		return "", false, fmt.Errorf("read embedded %s: %w", p, err)
	}
	var header zstd.Header
	if err := header.Decode(start); err != nil {
		return "", false, fmt.Errorf("unpack %s: %w", p, err)
	}
	if !header.HasCheckSum || !header.HasFCS {
		return "", false, fmt.Errorf("unpack %s: it was packed without its size or checksum; pack it with `zstd`", p)
	}
	if _, err := program.ReadAt(sum, program.Size()-int64(len(sum))); err != nil {
		return "", false, fmt.Errorf("read embedded %s: %w", p, err)
	}
	path = filepath.Join(dir, string(p)+"-"+hex.EncodeToString(sum))
	info, err := os.Stat(path)
	return path, err == nil && info.Mode().IsRegular() && uint64(info.Size()) == header.FrameContentSize, nil
}

// removeOld makes room: what was unpacked more than a day ago is of an earlier rookery as a rule. If it is not, because two
// versions are in use, the other one unpacks its own again.
func (p Program) removeOld(dir string) error {
	files, err := os.ReadDir(dir)
	for _, file := range files {
		info, statErr := file.Info()
		if statErr != nil || !strings.HasPrefix(file.Name(), string(p)+"-") || time.Since(info.ModTime()) < 24*time.Hour {
			continue
		}
		if removeErr := os.Remove(filepath.Join(dir, file.Name())); !errors.Is(removeErr, fs.ErrNotExist) { // another command was faster
			err = errors.Join(err, removeErr)
		}
	}
	if err != nil {
		return fmt.Errorf("remove the %s of earlier versions: %w", p, err)
	}
	return nil
}

// unpack writes the program to dir unless a whole copy is there already.
func (p Program) unpack(program *io.SectionReader, dir string) (string, error) {
	path, whole, err := p.find(program, dir)
	if err != nil || whole {
		return path, err
	}
	if err := p.removeOld(dir); err != nil {
		return "", err
	}
	zr, err := zstd.NewReader(io.NewSectionReader(program, 0, program.Size()))
	if err != nil {
		return "", fmt.Errorf("unpack %s: %w", p, err)
	}
	defer zr.Close()
	tmp, err := os.CreateTemp(dir, "unpack-*")
	if err != nil {
		return "", fmt.Errorf("unpack %s: %w", p, err)
	}
	defer os.Remove(tmp.Name())
	if _, err := io.Copy(tmp, zr); err != nil {
		tmp.Close()
		return "", fmt.Errorf("unpack %s to %s: %w", p, dir, err)
	}
	if err := errors.Join(tmp.Chmod(0o700), tmp.Sync(), tmp.Close()); err != nil {
		return "", fmt.Errorf("unpack %s to %s: %w", p, dir, err)
	}
	if err := os.Rename(tmp.Name(), path); err != nil {
		return "", fmt.Errorf("unpack %s: %w", p, err)
	}
	return path, nil
}
