package btrfs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/rundigitalplatform/rookery/volume"
)

// largeVolume is bytes of metadata: about 200,000 files, with which writers wait for seconds.
const largeVolume = 128 << 20

// Stalling names the volumes that are so large that writers wait for seconds whenever one of their snapshots is
// deleted. It names none unless that would end if no volume had a size. It writes nothing.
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
	const bytesUsed = 192 // in struct btrfs_root_item
	path, err := s.Latest(name)
	if err != nil {
		return 0, err
	}
	info, err := subvolume(path)
	if err != nil {
		return 0, err
	}
	err = at(s.top, func(f *os.File) error {
		return search(f, rootTree, info.id, rootItem, func(_ uint64, data []byte) {
			bytes = int64(binary.LittleEndian.Uint64(data[bytesUsed:]))
		})
	})
	return bytes, err
}
