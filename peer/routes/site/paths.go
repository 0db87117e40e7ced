package site

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/singleflight"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

// pathTimeout lets a disk spin up. A mount whose server is gone never answers.
const pathTimeout = 10 * time.Second

// pathReader looks at paths. A system call on a dead mount cannot be cancelled, so all who ask for a path share one.
type pathReader struct{ calls singleflight.Group }

// read returns what is under a path, or [errAbsent].
func (r *pathReader) read(ctx context.Context, path string) (facts.File, error) {
	if !filepath.IsAbs(path) {
		return facts.File{}, errors.New("the path is not absolute")
	}
	ctx, cancel := context.WithTimeout(ctx, pathTimeout)
	defer cancel()
	select {
	case result := <-r.calls.DoChan(path, func() (any, error) { return describe(path) }):
		return result.Val.(facts.File), result.Err
	case <-ctx.Done():
		return facts.File{}, errors.New("its file system does not answer")
	}
}

func describe(path string) (facts.File, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return facts.File{}, errAbsent
	}
	if err != nil {
		return facts.File{}, err
	}
	file := facts.File{Type: info.Mode().Type()}
	if info.IsDir() { // first, because opening it triggers an automount
		if file.Empty, err = isEmpty(path); err != nil {
			return facts.File{}, err
		}
	}
	var system unix.Statfs_t
	if err := unix.Statfs(path, &system); err != nil {
		return facts.File{}, &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	file.Network = isShared(uint32(system.Type))
	return file, nil
}

func isEmpty(path string) (bool, error) {
	dir, err := os.Open(path)
	if errors.Is(err, fs.ErrPermission) { // NFS with root_squash: the container's user may well read it
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer dir.Close()
	if _, err = dir.Readdirnames(1); errors.Is(err, io.EOF) {
		return true, nil
	}
	return false, err
}

// isShared tells by its magic number whether machines share a file system. FUSE may be anything, and does not count.
func isShared(magic uint32) bool {
	switch magic {
	case unix.NFS_SUPER_MAGIC, unix.SMB_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC,
		unix.CEPH_SUPER_MAGIC, unix.AFS_FS_MAGIC, unix.OCFS2_SUPER_MAGIC:
		return true
	}
	return false
}
