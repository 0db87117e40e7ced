package deploy

import (
	"crypto/sha256"
	"encoding/binary"
	"io/fs"
	"path"
	"time"
)

// unpackedFiles shows files so that the same contents translate to the same objects, whoever has unpacked them and
// when: they belong to root, and a file's time is a hash of its content.
type unpackedFiles struct{ fs.FS }

func (u unpackedFiles) ReadLink(name string) (string, error) { return fs.ReadLink(u.FS, name) }

func (u unpackedFiles) Stat(name string) (fs.FileInfo, error) {
	info, err := fs.Stat(u.FS, name)
	return u.describe(name, info, err)
}

func (u unpackedFiles) Lstat(name string) (fs.FileInfo, error) {
	info, err := fs.Lstat(u.FS, name)
	return u.describe(name, info, err)
}

func (u unpackedFiles) describe(name string, info fs.FileInfo, err error) (fs.FileInfo, error) {
	if err != nil {
		return nil, err
	}
	return unpackedFile{info, u.FS, name}, nil
}

func (u unpackedFiles) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(u.FS, name)
	for i, entry := range entries {
		info, err := u.Lstat(path.Join(name, entry.Name()))
		if err != nil {
			return nil, err
		}
		entries[i] = fs.FileInfoToDirEntry(info)
	}
	return entries, err
}

type unpackedFile struct {
	fs.FileInfo
	files fs.FS
	path  string
}

func (unpackedFile) Sys() any { return nil }

// ModTime is the real one if the file cannot be read, so that it counts as changed.
func (f unpackedFile) ModTime() time.Time {
	var content []byte
	var err error
	if f.Mode().IsRegular() {
		content, err = fs.ReadFile(f.files, f.path)
	} else if f.Mode().Type() == fs.ModeSymlink {
		var target string
		target, err = fs.ReadLink(f.files, f.path)
		content = []byte(target)
	}
	if err != nil {
		return f.FileInfo.ModTime()
	}
	sum := sha256.Sum256(content)
	return time.Unix(0, int64(binary.BigEndian.Uint64(sum[:])>>1))
}
