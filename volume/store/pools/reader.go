package pools

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
	"github.com/rundigitalplatform/rookery/volume/store/plain"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// Find returns the pools at a path, which is a pool's directory, a data directory or the mount point of a disk with
// either. nearby are the other directories with a marker up to two levels below. A container may have written these,
// so they are opened only if a person names them.
func Find(path string) (dirs, nearby []string, err error) {
	if _, err := os.ReadDir(path); err != nil {
		return nil, nil, err
	}
	for _, dir := range glob(path, ".", ".rookery-volumes-*", "volumes", "rookery/volumes", "lib/rookery/volumes", "var/lib/rookery/volumes") {
		if len(glob(dir, markerFile, "replicated", "ledger.json")) > 0 {
			dirs = append(dirs, dir)
		}
	}
	for _, dir := range markedBelow(path, 2) {
		if !slices.Contains(dirs, dir) {
			nearby = append(nearby, dir)
		}
	}
	return dirs, nearby, nil
}

func glob(dir string, patterns ...string) (paths []string) {
	for _, pattern := range patterns {
		names, _ := fs.Glob(os.DirFS(dir), pattern) // the patterns are valid
		for _, name := range names {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}

// Reader is a pool that is open without its peer, and is not written to.
type Reader struct {
	Dir   string
	Table contents.Pool // zero: it has none
	Data  []Data
	// Faults say what could not be read of the pool as a whole.
	Faults []error
	// Doubt is why the files of its replicated volumes may be incomplete or damaged although they can be read.
	Doubt error
	// Mounted: its image is in use, so the files of a primary may change.
	Mounted bool

	view  *btrfs.View
	store readable // nil: there is none
}

// Read opens the pool in a directory, as far as it can. overlay is that of [btrfs.OpenView]. The caller closes it.
func Read(dir string, overlay func() (program string, err error)) *Reader {
	r, d := &Reader{Dir: dir}, newDisk(Config{}, "", entry{Dir: dir})
	var err error
	if r.Table, err = contents.Read(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.Faults = append(r.Faults, err)
	}
	store, unopened := r.open(d, overlay)
	r.store = store
	r.Data, err = list(d.local, store)
	if err := errors.Join(unopened, err); err != nil {
		r.Faults = append(r.Faults, err)
		r.addUnlisted(store)
	}
	for i, data := range r.Data {
		r.Data[i].Volume = contents.Ledger{}.Describe(data.Volume, r.Table.Find(data.Name), time.Time{})
	}
	return r
}

// AddJournals adds to the pool's replicas the changes that the journals in the directories of some pools have for them.
func (r *Reader) AddJournals(dirs []string) {
	m, err := readMirror(dirs...)
	if err != nil {
		r.Faults = append(r.Faults, fmt.Errorf("the replicas of synchronous volumes lack their last writes: %w", err))
	} else if r.store != nil {
		for i, data := range r.Data {
			r.Data[i] = m.complete(r.store, data)
		}
	}
}

// open returns the store of replicated volumes; nil: there is none.
func (r *Reader) open(d *disk, overlay func() (string, error)) (_ readable, err error) {
	if _, err := os.Stat(d.replicatedDir()); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if plain.Used(d.replicatedDir()) {
		return shelf.Shelf(filepath.Join(d.dir, d.layout().Dir)), nil
	}
	if r.view, err = btrfs.OpenView(d.replicatedDir(), overlay); err != nil {
		return nil, err
	}
	r.Doubt, r.Mounted = r.view.Doubt, r.view.Mounted
	return r.view.Shelf, nil
}

// addUnlisted looks for the volumes that only the table names, after a store could not be listed. store may be nil.
func (r *Reader) addUnlisted(store readable) {
	for _, v := range r.Table.Volumes {
		if slices.ContainsFunc(r.Data, func(d Data) bool { return d.Name == v.Name }) {
			continue
		}
		data := Data{Volume: v}
		if store != nil && !v.Local {
			data = look(store, v.Name)
		}
		if data.Dir == "" && data.Err == nil {
			data.Err = fmt.Errorf("it is not found in %s", r.Dir)
		}
		r.Data = append(r.Data, data)
	}
}

// Close ends the use of the pool's disk. No file of its data may be open.
func (r *Reader) Close() error {
	if r.view == nil {
		return nil
	}
	return r.view.Close()
}
