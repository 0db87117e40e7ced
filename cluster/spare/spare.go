// Package spare keeps a second copy of small files that a peer cannot start without, and puts back those that the disk has
// changed. A file that somebody has written is told from a damaged one by its time of modification. Packages cluster and cmd
// use it for certificates, keys and the configuration; see docs/design/recovery.md.
package spare

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/google/renameio/v2"
)

// File is the path of a file with copies of others, and a checksum. Only its owner can read it. One that is missing or damaged
// has no copies. Its methods must not be called concurrently.
type File string

// kept is one file as it was.
type kept struct {
	Name     string `json:"name"`
	Data     []byte `json:"data"`
	Modified int64  `json:"modified"` // nanoseconds of Unix time
	Inode    uint64 `json:"inode"`
}

// Keep replaces the copies by those of these files, as far as they exist and are regular. Names that are not absolute count from
// the folder of f. It writes nothing if nothing is new.
func (f File) Keep(names ...string) error {
	var all []kept
	for _, name := range names {
		k, err := f.look(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return fmt.Errorf("keep a spare copy: %w", err)
		}
		all = append(all, k)
	}
	text, err := json.Marshal(all)
	if err != nil {
		return fmt.Errorf("keep a spare copy: %w", err)
	}
	text = summed(text)
	if old, err := os.ReadFile(string(f)); err == nil && bytes.Equal(old, text) {
		return nil
	}
	return write(string(f), text)
}

// Mend puts back the files that have changed although nobody has written them, and returns their paths.
func (f File) Mend() ([]string, error) {
	return f.putBack(func(was, is kept) bool {
		// Systems that are built as an image give all files the first second of 1970.
		return is.Modified == was.Modified && is.Inode == was.Inode && was.Modified > 1e9
	})
}

// Restore puts back every file that is missing or different, and returns their paths.
func (f File) Restore() ([]string, error) { return f.putBack(func(_, _ kept) bool { return true }) }

func (f File) putBack(damaged func(was, is kept) bool) (paths []string, err error) {
	for _, was := range f.copies() {
		is, err := f.look(was.Name)
		if err == nil && bytes.Equal(is.Data, was.Data) || !damaged(was, is) {
			continue
		}
		path := f.path(was.Name)
		if err := write(path, was.Data); err != nil {
			return paths, fmt.Errorf("%s is damaged, and its spare copy cannot be put back: %w; write the file again", path, err)
		}
		paths = append(paths, path)
	}
	return paths, nil
}

func (f File) copies() (all []kept) {
	data, err := os.ReadFile(string(f))
	_, text, _ := bytes.Cut(data, []byte("\n"))
	if err != nil || !bytes.Equal(data, summed(text)) || json.Unmarshal(text, &all) != nil {
		return nil // then the files themselves have to do, and the next Keep replaces it
	}
	return all
}

// look reads a file. One that is there but cannot be read has all but its data.
func (f File) look(name string) (kept, error) {
	info, err := os.Stat(f.path(name))
	if err != nil {
		return kept{}, err
	}
	if !info.Mode().IsRegular() {
		return kept{}, fs.ErrNotExist
	}
	data, err := os.ReadFile(f.path(name))
	return kept{name, data, info.ModTime().UnixNano(), info.Sys().(*syscall.Stat_t).Ino}, err
}

func (f File) path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(filepath.Dir(string(f)), name)
}

func summed(text []byte) []byte { return fmt.Appendf(nil, "%x\n%s", sha256.Sum256(text), text) }

// write replaces a file, which keeps its mode, at once. A link to it stays one.
func write(path string, data []byte) error {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	return renameio.WriteFile(path, data, 0o600, renameio.WithTempDir(filepath.Dir(path)))
}
