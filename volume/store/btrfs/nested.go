package btrfs

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// A btrfs snapshot has an empty placeholder where its source has a nested subvolume. A graft takes its place: a
// plain directory whose files share their blocks with those of the nested subvolume.

// listSources finds the subvolumes of a volume in the file system's trees, without looking at its files.
func (m *member) listSources() (all []*source, err error) {
	err = at(filepath.Join(m.dir, files), func(top *os.File) error {
		for paths := []string{""}; len(paths) > 0; paths = paths[1:] {
			s := &source{of: m, path: paths[0]}
			if err := m.open(s.path, func(f *os.File) error { return ioctl(f, ioSubvolInfo, &s.info) }); err != nil {
				return fmt.Errorf("look at subvolume %q: %w", s.path, err)
			}
			s.info.changed = max(s.info.changed, s.info.touched)
			inside, err := nestedPaths(top, s.info.id)
			if err != nil {
				return fmt.Errorf("list the subvolumes in %q: %w", s.path, err)
			}
			for _, path := range inside {
				paths = append(paths, filepath.Join(s.path, path))
			}
			all = append(all, s)
		}
		return nil
	})
	return all, err
}

// open has a directory of the volume open. A pod may have put anything at its path.
func (m *member) open(path string, do func(*os.File) error) error {
	d, err := beneath.Open(filepath.Join(m.dir, files))
	if err != nil {
		return err
	}
	defer d.Close()
	return d.On(path, func(fd int) error {
		f, err := os.OpenFile(beneath.Self(fd), os.O_RDONLY|unix.O_DIRECTORY, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		return do(f)
	})
}

// nestedPaths are those of the subvolumes that are directly in one, relative to it.
func nestedPaths(f *os.File, id uint64) (paths []string, err error) {
	var dirs []uint64
	err = search(f, rootTree, id, rootRef, func(_ uint64, ref []byte) { // struct btrfs_root_ref, and the name
		dirs, paths = append(dirs, binary.LittleEndian.Uint64(ref)), append(paths, string(ref[18:]))
	})
	if err != nil {
		return nil, err
	}
	for i, dir := range dirs {
		names := []string{paths[i]}
		for dir != firstInode {
			above := uint64(0)
			err := search(f, id, dir, inodeRef, func(parent uint64, ref []byte) { // a directory has one name
				above, names = parent, append(names, string(ref[10:10+binary.LittleEndian.Uint16(ref[8:])]))
			})
			if err != nil {
				return nil, err
			}
			if dir = above; dir == 0 {
				return nil, errors.New("one was deleted meanwhile: the next snapshot will do without it")
			}
		}
		slices.Reverse(names)
		paths[i] = strings.Join(names, "/")
	}
	return paths, nil
}

// graft copies a directory into a draft, in the place of the empty one at path.
func graft(ctx context.Context, from, draft, path string) error {
	source, err := beneath.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	top, err := beneath.Open(draft)
	if err != nil {
		return err
	}
	defer top.Close()
	err = top.Change(path, func(dir int, name string) error {
		if err := unix.Unlinkat(dir, name, unix.AT_REMOVEDIR); err != nil {
			return err
		}
		return unix.Mkdirat(dir, name, 0o700)
	})
	if err != nil {
		return err
	}
	return top.On(path, func(fd int) error {
		target, err := beneath.Open(beneath.Self(fd))
		if err != nil {
			return err
		}
		defer target.Close()
		return source.CopyTo(ctx, target, nil)
	})
}

// fingerprint changes when one of the subvolumes does, if transaction is the last that has changed it.
func fingerprint(nested []*source, transaction func(*source) uint64) string {
	sum := sha256.New()
	for _, s := range nested {
		fmt.Fprintln(sum, s.info.id, transaction(s))
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// graftsAttr, followed by the ID of a snapshot that has grafts, names an extended attribute of the volume's directory.
// Its value is their fingerprint. It is not in the snapshot, where pods and other machines would get it.
const graftsAttr = "user.rookery.grafts."

func noteGrafts(dir, id, fingerprint string) error {
	return unix.Setxattr(dir, graftsAttr+id, []byte(fingerprint), 0)
}

// graftsOf is the fingerprint of a snapshot's grafts; "": it was given none on this machine.
func graftsOf(dir, id string) (string, error) {
	value := make([]byte, 2*sha256.Size)
	n, err := unix.Getxattr(dir, graftsAttr+id, value)
	if errors.Is(err, unix.ENODATA) {
		return "", nil
	}
	return string(value[:max(n, 0)]), err
}

// forgetGrafts is for a snapshot that was deleted, maybe with its volume's directory.
func forgetGrafts(dir, id string) error {
	if err := unix.Removexattr(dir, graftsAttr+id); !errors.Is(err, unix.ENODATA) && !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}
