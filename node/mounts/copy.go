package mounts

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/spec"
)

const (
	// copyDir is the directory in a volume's own that has its private copy. It appears whole, by a rename.
	copyDir = "copy"
	// copyRoom bounds a private copy with all that containers write to it. Each small file takes a page.
	copyRoom = 8 * podoptions.MaxUnpacked
)

// copied tells whether a pod has a private copy of a volume.
func copied(v *v1.Volume, options podoptions.Volume) bool {
	return options.Copy != nil && (v.ConfigMap != nil || v.Secret != nil)
}

// copy makes a pod's private copy of a ConfigMap or Secret, unless it has one.
func (m *Manager) copy(ctx context.Context, pod *v1.Pod, v *v1.Volume, how *podoptions.Copy, src spec.Sources) error {
	dir := m.volumeDir(pod.UID, v.Name)
	whole, half := filepath.Join(dir, copyDir), filepath.Join(dir, "half")
	if _, err := os.Lstat(whole); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	p := &projection{m: m, pod: pod, name: v.Name, src: src, mode: 0o644, files: map[string]file{}}
	if err := p.collect(ctx, v); err != nil {
		return err
	}
	if err := mountCopy(pod, dir); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(half), os.Mkdir(half, 0o755), os.Chmod(half, 0o755)); err != nil {
		return err
	}
	if err := writeCopy(half, p.files, how); err != nil {
		return err
	}
	return os.Rename(half, whole)
}

// mountCopy makes the directory, in memory where the pod can mount that: see [secretive].
func mountCopy(pod *v1.Pod, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("create: %w", err)
	}
	if mounted, err := isMountPoint(dir); err != nil || mounted || spec.OwnUsers(pod) {
		return err
	}
	options := fmt.Sprintf("mode=0755,size=%d", copyRoom)
	if err := syscall.Mount("tmpfs", dir, "tmpfs", syscall.MS_NOSUID|syscall.MS_NODEV, options); err != nil {
		return fmt.Errorf("mount tmpfs: %w", err)
	}
	return nil
}

func writeCopy(dir string, files map[string]file, how *podoptions.Copy) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	if how.Unpack != "" {
		packed, found := files[how.Unpack]
		if !found {
			return fmt.Errorf("it has no file %s to unpack", how.Unpack)
		}
		if err := unpack(root, packed.data); err != nil {
			return fmt.Errorf("unpack %s: %w", how.Unpack, err)
		}
		return nil
	}
	for name, f := range files {
		h := &tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: int64(f.mode), Uid: int(how.UID), Gid: int(how.GID)}
		if err := makeEntry(root, h, bytes.NewReader(f.data)); err != nil {
			return err
		}
	}
	return nil
}

// maxElements bounds the parts of all paths in an archive: each may be a directory to make, in the kernel's memory.
const maxElements = 100_000

// unpack makes the files of a compressed tar archive. Their time is the present: that of a change of configuration.
func unpack(root *os.Root, packed []byte) error {
	plain, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return err
	}
	limited := &io.LimitedReader{R: plain, N: podoptions.MaxUnpacked + 1}
	entries, room := tar.NewReader(limited), int64(podoptions.MaxUnpacked)
	for elements := 0; ; {
		h, err := entries.Next()
		if err == nil {
			if elements += 1 + strings.Count(h.Name, "/"); elements > maxElements || len(h.Name) > unix.PathMax {
				return errors.New("its paths are too long or too many: use a PersistentVolumeClaim")
			}
			if room -= h.Size; room >= 0 { // a sparse file is larger than its entry
				err = makeEntry(root, h, entries)
			}
		}
		switch {
		case limited.N == 0 || room < 0:
			return fmt.Errorf("it has more than %d MiB: use a PersistentVolumeClaim", podoptions.MaxUnpacked>>20)
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		}
	}
}

// makeEntry makes a directory, file or symbolic link below the root.
func makeEntry(root *os.Root, h *tar.Header, data io.Reader) error {
	name := filepath.Clean(h.Name)
	err := root.MkdirAll(filepath.Dir(name), 0o755)
	switch {
	case err != nil:
	case h.Typeflag == tar.TypeDir:
		err = root.MkdirAll(name, 0o755)
	case h.Typeflag == tar.TypeSymlink:
		return errors.Join(root.Symlink(h.Linkname, name), root.Lchown(name, h.Uid, h.Gid))
	case h.Typeflag == tar.TypeReg:
		var f *os.File
		if f, err = root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err == nil {
			_, err = io.Copy(f, data)
			err = errors.Join(err, f.Close())
		}
	default:
		err = fmt.Errorf("%q is not a directory, a file or a symbolic link", h.Name)
	}
	if err != nil {
		return err
	}
	return errors.Join(root.Chown(name, h.Uid, h.Gid), root.Chmod(name, h.FileInfo().Mode()&^fs.ModeSetuid))
}
