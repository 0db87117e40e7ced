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
	"time"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/internal/longpath"
)

// packUnpacked is pack for files that a program has unpacked for itself. They belong to root, as in a clone by root,
// and not to the program's user. Unlike volume/files/archive, it needs no /proc.
func packUnpacked(ctx context.Context, w io.Writer, source string) error {
	out := tar.NewWriter(w)
	if err := out.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "./", Mode: 0o755, ModTime: time.Now()}); err != nil {
		return err
	}
	info, err := os.Stat(source)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = missing(source)
	case err == nil && !info.IsDir():
		err = packEntry(out, source, compose.ClaimedFile, info)
	case err == nil:
		err = fs.WalkDir(os.DirFS(source), ".", func(name string, entry fs.DirEntry, err error) error {
			if err != nil || name == "." {
				return err
			}
			info, err := entry.Info()
			if err = errors.Join(err, ctx.Err()); err != nil {
				return err
			}
			return packEntry(out, filepath.Join(source, name), name, info)
		})
	}
	if err != nil {
		return err
	}
	return out.Close()
}

func packEntry(out *tar.Writer, path, name string, info fs.FileInfo) (err error) {
	var target string
	if info.Mode().Type() == fs.ModeSymlink {
		if target, err = os.Readlink(path); err != nil {
			return err
		}
	}
	header, err := tar.FileInfoHeader(info, target)
	if err != nil {
		return err
	}
	header.Name, header.Uid, header.Gid, header.Uname, header.Gname = name, 0, 0, "", ""
	if err := out.WriteHeader(header); err != nil || !info.Mode().IsRegular() {
		return err
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = io.Copy(out, file)
	return err
}

// look has a fingerprint of names and contents for files that are unpacked.
func (f Filler) look(source string) (summary, error) {
	s, err := look(source)
	if err != nil || !f.Unpacked {
		return s, err
	} else if s.entries == 0 {
		return summary{fingerprint: empty}, nil
	}
	hash := sha256.New()
	err = walk(source, func(_, relative string, entry longpath.Entry) (err error) {
		var content []byte
		if entry.Type().IsRegular() {
			content, err = os.ReadFile(entry.Short)
		}
		fmt.Fprintf(hash, "%q %x\n", relative, sha256.Sum256(content))
		return err
	})
	s.fingerprint = fmt.Sprintf("%x", hash.Sum(nil)[:8])
	return s, err
}
