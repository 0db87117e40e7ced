// Package shelf is how the stores that take snapshots lay out their volumes on the disk: a directory for each volume, with
// its files in [Files] and each of its snapshots beside them, under its ID. It also has the steps that those
// stores share; how data is copied and deleted is theirs.
package shelf

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/rundigitalplatform/rookery/volume"
)

const (
	// Files is what pods get of a volume.
	Files = "files"
	// Half ends the name of what is not complete yet, or not wanted any more. It is gone after a restart.
	Half = ".half"
	// Doomed ends the name of a volume that is being removed.
	Doomed = ".removed"
	// part ends the name of a [volume.Part]. The name says which, so it is on the disk when the files are.
	part = ".part"
	// PartMin is how many bytes a part has at least: less is sent again sooner than kept.
	PartMin = 8 << 20
)

// Shelf is the directory that has the volumes.
type Shelf string

// At is the directory of a volume, which need not exist.
func (s Shelf) At(name string) (string, error) {
	if err := volume.ValidName(name); err != nil {
		return "", err
	}
	return filepath.Join(string(s), name), nil
}

// Path implements volume.Store.
func (s Shelf) Path(name string) (string, error) {
	dir, err := s.At(name)
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, Files)
	switch _, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("volume %s: %w (%s)", name, volume.ErrMissing, path)
	case err != nil:
		return "", fmt.Errorf("volume %s: %w", name, err)
	}
	return path, nil
}

// Find is where a snapshot is, or [volume.ErrNoSnapshot].
func (s Shelf) Find(name, id string) (string, error) {
	dir, err := s.At(name)
	if err != nil {
		return "", err
	}
	if _, err := volume.ParseSnapshot(id); err != nil {
		return "", err
	}
	path := filepath.Join(dir, id)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("snapshot %s of volume %s: %w", id, name, volume.ErrNoSnapshot)
	} else if err != nil {
		return "", err
	}
	return path, nil
}

// Snapshots implements volume.Snapshotter.
func (s Shelf) Snapshots(name string) (all []volume.Snapshot, err error) {
	dir, err := s.At(name)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list the snapshots of volume %s: %w", name, err)
	}
	for _, e := range entries {
		if snapshot, err := volume.ParseSnapshot(e.Name()); err == nil {
			all = append(all, snapshot)
		}
	}
	return all, nil
}

// List implements volume.Store.
func (s Shelf) List() (names []string, err error) {
	entries, err := os.ReadDir(string(s))
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	for _, e := range entries {
		if !e.IsDir() || volume.ValidName(e.Name()) != nil {
			continue
		}
		things, err := os.ReadDir(filepath.Join(string(s), e.Name()))
		if err != nil {
			return nil, fmt.Errorf("list volumes: %w", err)
		}
		for _, thing := range things {
			if !strings.HasSuffix(thing.Name(), Half) {
				names = append(names, e.Name())
				break
			}
		}
	}
	return names, nil
}

// PartName is the name of what there is of a snapshot that was cut off.
func PartName(p volume.Part) string {
	return fmt.Sprintf("%s_%s_%x_%x%s", p.Snapshot, p.Base, p.Bytes, p.Sum, part)
}

// Part implements volume.Snapshotter.
func (s Shelf) Part(name string) (*volume.Part, error) {
	dir, err := s.At(name)
	if err != nil {
		return nil, err
	}
	all, err := Parts(dir)
	if err != nil {
		return nil, fmt.Errorf("look for a part of volume %s: %w", name, err)
	}
	var furthest *volume.Part
	for _, file := range all {
		p := volume.Part{}
		fields := strings.Split(strings.TrimSuffix(file, part), "_")
		if len(fields) != 4 {
			continue
		}
		p.Snapshot, p.Base = fields[0], fields[1]
		if _, err := fmt.Sscanf(fields[2]+" "+fields[3], "%x %x", &p.Bytes, &p.Sum); err != nil || PartName(p) != file {
			continue
		}
		if furthest == nil || p.Bytes > furthest.Bytes {
			furthest = &p
		}
	}
	return furthest, nil
}

// Parts are the names of those in a volume's directory; two if a crash came between the next and the last.
func Parts(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), part) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// Newest is the last of [Shelf.Snapshots]; the zero value if there is none.
func (s Shelf) Newest(name string) (volume.Snapshot, error) {
	all, err := s.Snapshots(name)
	if len(all) == 0 {
		return volume.Snapshot{}, err
	}
	return all[len(all)-1], nil
}

// Latest is where a volume's files are, or else its newest snapshot. The error is [volume.ErrMissing] if it has
// neither.
func (s Shelf) Latest(name string) (string, error) {
	dir, err := s.At(name)
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(filepath.Join(dir, Files)); !errors.Is(err, fs.ErrNotExist) {
		return filepath.Join(dir, Files), err
	}
	newest, err := s.Newest(name)
	if err == nil && newest.ID == "" {
		err = volume.ErrMissing
	}
	return filepath.Join(dir, newest.ID), err
}
