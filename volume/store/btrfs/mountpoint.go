package btrfs

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// OutsideDir has the mount points of the images that are opened with [Config.Outside].
const OutsideDir = "/run/rookery-pools"

// Outside is where [Config.Outside] mounts the image of a Config's Dir. It touches no disk.
func Outside(dir string) string {
	return filepath.Join(OutsideDir, fmt.Sprintf("%.6x", sha256.Sum256([]byte(filepath.Clean(dir)))))
}

// Inside is where a Config's Dir has its volumes unless its image is mounted [Outside].
func Inside(dir string) string { return filepath.Join(dir, "pool") }

// Top is the directory that has the volumes of a Config's Dir now. It does not touch that Dir's disk.
func Top(dir string) string {
	if is, err := isMount(Outside(dir)); is && err == nil {
		return Outside(dir)
	}
	return Inside(dir)
}

// makeTop returns the directory in which a store is to be opened. An image stays where it is mounted, since
// containers have that path.
func makeTop(cfg Config) (string, error) {
	inside, outside := Inside(cfg.Dir), Outside(cfg.Dir)
	if err := os.MkdirAll(inside, 0o700); err != nil { // also for a person who mounts the image by hand
		return "", err
	}
	if Top(cfg.Dir) == outside {
		if is, err := shows(outside, newPool(cfg.Dir).image); is || err != nil {
			return outside, err
		}
		if err := unix.Unmount(outside, unix.MNT_DETACH); err != nil {
			return "", fmt.Errorf("unmount the image of an earlier disk from %s: %w", outside, err)
		}
	}
	mounted, err := isMount(inside)
	if err != nil || mounted || !cfg.Outside {
		return inside, err
	}
	if _, err := os.Stat(newPool(cfg.Dir).image); errors.Is(err, fs.ErrNotExist) {
		if native, _, err := onBtrfs(inside); native || err != nil {
			return inside, err
		}
	}
	return outside, os.MkdirAll(outside, 0o700)
}

// findOutside returns where in [OutsideDir] an image is mounted, by whichever path it was opened; "": nowhere.
func findOutside(image string) (string, error) {
	all, _ := filepath.Glob(filepath.Join(OutsideDir, "*")) // the pattern is valid
	for _, top := range all {
		if is, err := shows(top, image); is || err != nil {
			return top, err
		}
	}
	return "", nil
}

// shows tells whether an image is what is mounted at top. A copy of it has the same UUID, so its device decides.
func shows(top, image string) (bool, error) {
	device, err := deviceOfImage(image)
	if device == "" {
		return false, err
	}
	if mounted, err := isMount(top); !mounted || err != nil { // another pool's may have just gone
		return false, nil
	}
	dir, err := sysfs(top)
	if err == nil {
		_, err = os.Stat(filepath.Join(dir, "devices", filepath.Base(device)))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
