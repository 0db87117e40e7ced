package btrfs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/rundigitalplatform/rookery/volume"
)

// largeVolume is bytes of metadata: about 60,000 files, with which writers wait for a second or more.
const largeVolume = 40 << 20

// wouldStall is whether a subvolume is that large. A half-received one counts, and one that the kernel is still deleting.
func (s *Store) wouldStall() (would bool, err error) {
	err = at(s.top, func(f *os.File) error {
		all, err := groups(f)
		for id := range all {
			bytes, unknown := treeSize(f, id)
			would, err = would || bytes >= s.stalling, errors.Join(err, unknown)
		}
		return err
	})
	return would, err
}

// Stalling names the volumes that are so large that exact sizes would stall writers. In their pool, sizes are held
// against the last count. It names none if no volume has a size. It writes nothing.
func (s *Store) Stalling() (names []string, err error) {
	if large, err := s.isLarge(); !large || !s.canBeLazy() {
		return nil, err
	}
	if sized, err := s.hasSizes(); !sized {
		return nil, err
	}
	all, err := s.List()
	if err != nil {
		return nil, err
	}
	for _, name := range all {
		switch bytes, err := s.metadataOf(name); {
		case errors.Is(err, volume.ErrMissing), errors.Is(err, fs.ErrNotExist): // gone, or not there yet
		case err != nil:
			return nil, fmt.Errorf("measure the metadata of volume %s: %w", name, err)
		case bytes >= s.stalling:
			names = append(names, name)
		}
	}
	return names, nil
}

// metadataOf is the size of a volume's tree at the last commit.
func (s *Store) metadataOf(name string) (bytes int64, err error) {
	path, err := s.Latest(name)
	if err != nil {
		return 0, err
	}
	info, err := subvolume(path)
	if err != nil {
		return 0, err
	}
	err = at(s.top, func(f *os.File) (err error) { bytes, err = treeSize(f, info.id); return err })
	return bytes, err
}

// treeSize is 0 if there is no subvolume with that ID.
func treeSize(f *os.File, id uint64) (bytes int64, err error) {
	t, err := treeOf(f, id)
	return t.size, err
}

func treeOf(f *os.File, id uint64) (t tree, err error) {
	const generation, bytesUsed = 160, 192 // in struct btrfs_root_item
	t.id = id
	err = search(f, rootTree, id, rootItem, func(_ uint64, data []byte) {
		t.changed, t.size = binary.LittleEndian.Uint64(data[generation:]), int64(binary.LittleEndian.Uint64(data[bytesUsed:]))
	})
	return t, err
}
