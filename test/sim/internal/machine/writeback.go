package machine

import (
	"io/fs"
	"os"
	"time"
)

// writeBackEvery is vm.dirty_expire_centisecs.
const writeBackEvery = 30 * time.Second

// WriteBack syncs changed files periodically, as the kernel does. It returns only when the real disk fails.
func (d *Disk) WriteBack() error {
	for {
		time.Sleep(writeBackEvery)
		if err := d.Sync(); err != nil {
			return err
		}
	}
}

// Sync syncs each file of the data directory that has changed since the last call.
func (d *Disk) Sync() error {
	d.syncing.Lock()
	defer d.syncing.Unlock()
	was := d.written
	d.written = map[string]fs.FileInfo{}
	return d.walk(func(path string, info fs.FileInfo) error {
		d.written[path] = info
		if old := was[path]; !info.Mode().IsRegular() || old != nil && os.SameFile(old, info) && old.ModTime().Equal(info.ModTime()) {
			return nil
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return d.synced.Set(path, content)
	})
}

// LoseUnsynced makes an image what a power cut leaves: each file has its name, and the content with which it was last
// synced.
func (image Image) LoseUnsynced() {
	for path, f := range image.files {
		if f.mode.IsRegular() {
			f.data = f.synced
			image.files[path] = f
		}
	}
}
