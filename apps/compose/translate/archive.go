package translate

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"path"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// A directory is configuration if it is within these bounds, and fits a Secret when it is compressed.
const (
	maxArchiveEntries = 1000
	maxArchiveBytes   = podoptions.MaxUnpacked / 2 // the rest is for the entries' headers
)

// A larger one is copied into a new claim whenever it changes, within these bounds. Beyond them it is a library.
const (
	maxCopyEntries = 20_000
	maxCopyBytes   = 256 << 20
)

var errNoArchive = errors.New("the directory is too large, or has a special file")

// pack returns a directory as a compressed tar archive without times, so that the same files give the same bytes.
// nil: it is too large, or cannot be read. A missing one is empty.
func (m *mounting) pack(dir string) []byte {
	var packed bytes.Buffer
	compressed := gzip.NewWriter(&packed)
	out := tar.NewWriter(compressed)
	_, err := m.stat(dir)
	if err == nil {
		err = packTree(out, m.site.Files, fsPath(dir))
	} else if errors.Is(err, fs.ErrNotExist) && !m.isLink(dir) {
		err = nil
	}
	if errors.Join(err, out.Close(), compressed.Close()) != nil || packed.Len() > maxContent {
		return nil
	}
	return packed.Bytes()
}

// version changes with the names, owners, modes, sizes and times in a directory; "": it is too large, or cannot be read.
func (m *mounting) version(dir string) string {
	if _, err := m.stat(dir); err != nil {
		return ""
	}
	var entries []string
	size, top := int64(0), fsPath(dir)
	err := fs.WalkDir(m.site.Files, top, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		text := fmt.Sprintln(within(top, name), info.Mode(), ownershipOf(info))
		if !info.IsDir() {
			size, text = size+info.Size(), text+fmt.Sprintln(info.Size(), info.ModTime().UnixNano())
		}
		if entries = append(entries, text); len(entries) > maxCopyEntries || size > maxCopyBytes {
			return errNoArchive
		}
		return nil
	})
	if err != nil {
		return ""
	}
	return hashOf(entries...)
}

func (m *mounting) isLink(name string) bool {
	if m.site.Files == nil {
		return false
	}
	info, err := fs.Lstat(m.site.Files, fsPath(name))
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

func packTree(out *tar.Writer, files fs.FS, top string) error {
	entries, size := 0, int64(0)
	return fs.WalkDir(files, top, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if entries++; entry.Type().IsRegular() {
			size += info.Size()
		}
		if entries > maxArchiveEntries || size > maxArchiveBytes {
			return errNoArchive
		}
		own := ownershipOf(info)
		header := &tar.Header{Name: path.Clean(within(top, name)), Mode: int64(own.mode), Uid: int(own.uid), Gid: int(own.gid)}
		var content []byte
		switch entry.Type() {
		case fs.ModeDir:
			header.Typeflag = tar.TypeDir
		case fs.ModeSymlink:
			header.Typeflag = tar.TypeSymlink
			header.Linkname, err = fs.ReadLink(files, name)
		case 0:
			content, err = fs.ReadFile(files, name)
			header.Typeflag, header.Size = tar.TypeReg, int64(len(content))
		default:
			err = errNoArchive
		}
		if err == nil {
			err = out.WriteHeader(header)
		}
		if err == nil {
			_, err = out.Write(content)
		}
		return err
	})
}

// mountArchive mounts the files of an archive, or a part of them. The archive is in a Secret, and each pod unpacks it.
func (m *mounting) mountArchive(u user, called string, archive []byte, subPath string) {
	secret := m.addContent(called, archive, true)
	vm := u.attach("files-"+hashOf(secret), v1.VolumeSource{Secret: &v1.SecretVolumeSource{SecretName: secret}}, subPath)
	u.pod.volumeOptions(vm.Name).Copy = &podoptions.Copy{Unpack: contentKey}
}
