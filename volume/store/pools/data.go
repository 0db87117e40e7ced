package pools

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
	"github.com/rundigitalplatform/rookery/volume/store/directory"
)

// Data is what a pool has under one name.
type Data struct {
	contents.Volume
	Dir   string    // has its files, or else its newest snapshot
	Taken time.Time // of that snapshot
	Err   error     // why it cannot be read
	// Changes follow the snapshot, and have to be replayed on a copy of it; nil: there are none.
	Changes *journal.Changes

	snapshot string // its ID
}

// readable is a store of replicated volumes that is only read.
type readable interface {
	List() ([]string, error)
	Path(name string) (string, error)
	Snapshots(name string) ([]volume.Snapshot, error)
	Find(name, id string) (string, error)
}

// readerPrefix begins the names of the clones that a reader or a move has for a while.
const readerPrefix = "read-"

// list returns the data in a pool's stores, of whose volumes only Name, Local, Files and Withdrawn are set. With an
// error it returns what it could list. store may be nil.
func list(local *directory.Store, store readable) (all []Data, failed error) {
	names, failed := local.List()
	for _, name := range names {
		if volume.ValidName(name) == nil { // else somebody has put it there
			dir, err := local.Path(name)
			all = append(all, Data{Volume: contents.Volume{Name: name, Local: true, Files: true}, Dir: dir, Err: err})
		}
	}
	if store == nil {
		return all, failed
	}
	names, err := store.List()
	for _, name := range names {
		if data := look(store, name); !strings.HasPrefix(name, readerPrefix) && (data.Dir != "" || data.Err != nil) {
			all = append(all, data)
		}
	}
	all, unread := addWithdrawn(all, store)
	return all, errors.Join(failed, cmp.Or(err, unread))
}

// addWithdrawn adds the data that has left a store, also since that was listed. The table has to go on saying whose it is.
func addWithdrawn(all []Data, store readable) ([]Data, error) {
	files, can := store.(interface {
		Withdrawn() ([]string, error)
		WithdrawnFiles(name string) string
	})
	if !can {
		return all, nil
	}
	names, err := files.Withdrawn()
	all = slices.DeleteFunc(all, func(d Data) bool { return slices.Contains(names, d.Name) })
	for _, name := range names {
		all = append(all, Data{Volume: contents.Volume{Name: name, Files: true, Withdrawn: true}, Dir: files.WithdrawnFiles(name)})
	}
	return all, err
}

// look finds a volume's files, or else its newest snapshot. Dir is "" if the store has neither.
func look(store readable, name string) Data {
	d := Data{Volume: contents.Volume{Name: name}}
	if d.Dir, d.Err = store.Path(name); !errors.Is(d.Err, volume.ErrMissing) {
		d.Files = true
		return d
	}
	return newestSnapshot(store, name)
}

// newestSnapshot finds a volume's newest snapshot. Dir is "" if it has none.
func newestSnapshot(store readable, name string) Data {
	d := Data{Volume: contents.Volume{Name: name}}
	all, err := store.Snapshots(name)
	if d.Err = err; len(all) > 0 {
		last := all[len(all)-1]
		d.Dir, d.Err = store.Find(name, last.ID)
		d.Taken, d.snapshot = last.Taken, last.ID
	}
	return d
}
