package machine

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// Image is a data directory at one moment, without the volumes' files. A daemon's goroutines cannot be killed, and go on
// writing while they end. Putting back an image from the moment of the kill undoes that.
type Image struct {
	disk  *Disk
	files map[string]file // by path
}

type file struct {
	mode   fs.FileMode
	data   []byte // of a symbolic link, its target
	synced []byte // what a power cut would leave
}

// Capture takes an image. No goroutine may run meanwhile: see [synctest.Wait].
func (d *Disk) Capture() (Image, error) {
	image := Image{d, map[string]file{}}
	return image, d.walk(func(path string, info fs.FileInfo) (err error) {
		f := file{mode: info.Mode()}
		if f.mode.IsRegular() {
			var unknown error
			f.data, err = os.ReadFile(path)
			f.synced, unknown = d.synced.Of(path)
			err = errors.Join(err, unknown)
		} else if f.mode.Type() == fs.ModeSymlink {
			var target string
			target, err = os.Readlink(path)
			f.data = []byte(target)
		}
		image.files[path] = f
		return err
	})
}

// walk visits the data directory, without the volumes' files and without what is deleted meanwhile.
func (d *Disk) walk(visit func(path string, info fs.FileInfo) error) error {
	skipped := []string{d.poolDir(), filepath.Join(d.DataDir(), "volumes", "local")}
	return filepath.Walk(d.DataDir(), func(path string, info fs.FileInfo, err error) error {
		if slices.Contains(skipped, path) {
			return filepath.SkipDir
		} else if err == nil {
			err = visit(path, info)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// Differences are the paths that another image of the disk has not, or has otherwise.
func (image Image) Differences(other Image) (paths []string) {
	for _, path := range slices.Sorted(maps.Keys(image.files)) {
		if f, g := image.files[path], other.files[path]; f.mode != g.mode || !bytes.Equal(f.data, g.data) {
			paths = append(paths, path)
		}
	}
	return paths
}

// Restore makes the data directory what it was.
func (image Image) Restore() error {
	now, err := image.disk.Capture()
	if err != nil {
		return err
	}
	for _, path := range slices.Backward(now.Differences(image)) {
		if _, stays := image.files[path]; !now.files[path].mode.IsDir() {
			err = errors.Join(err, os.Remove(path))
		} else if !stays {
			_ = os.Remove(path) // one with volumes in it stays
		}
	}
	for _, path := range image.Differences(now) {
		switch f := image.files[path]; f.mode.Type() {
		case fs.ModeDir:
			err = errors.Join(err, os.MkdirAll(path, f.mode), os.Chmod(path, f.mode))
		case fs.ModeSymlink:
			err = errors.Join(err, os.Symlink(string(f.data), path))
		case 0:
			err = errors.Join(err, os.WriteFile(path, f.data, f.mode), os.Chmod(path, f.mode))
		}
	}
	for path, f := range image.files {
		if f.mode.IsRegular() {
			err = errors.Join(err, image.disk.synced.Set(path, f.synced))
		}
	}
	return err
}
