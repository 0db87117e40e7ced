package folders

import (
	"os"
	"slices"

	"github.com/rundigitalplatform/rookery/internal/host/inotify"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// watching tracks the programs whose inotify watches have stayed with files that a folder no longer shows. They are
// remembered, because a watch leaves no trace when its files are deleted.
type watching struct {
	// Shown is what the folder showed at the last pass; zero: the directory's own files. It is not stored, because a
	// device number means another file system after a reboot.
	Shown         inotify.Mount     `json:"-"`
	StaleWatchers []inotify.Process `json:"staleWatchers,omitempty"`
}

// trackWatchers updates [watching]. It looks at all processes only when the folder shows other files than before.
func (r *record) trackWatchers() error {
	if r.File || r.Retired || r.Phase != covered && r.Phase != ordinary {
		return nil
	}
	now, err := inotify.MountAt(r.Path)
	if err != nil {
		return err
	}
	stale := slices.DeleteFunc(slices.Clone(r.StaleWatchers), func(p inotify.Process) bool { return !p.Runs() })
	if now != r.Shown {
		left, err := r.watchersOf(r.Shown)
		if err != nil {
			return err
		}
		stale = append(slices.DeleteFunc(stale, func(p inotify.Process) bool { return slices.Contains(left, p) }), left...)
	}
	if len(stale) > 0 {
		current, err := r.filesOf(now)
		if err != nil {
			return err
		}
		stale = slices.DeleteFunc(stale, func(p inotify.Process) bool { return p.Watches(current) })
	}
	r.watching = watching{now, stale}
	return r.save()
}

// watchersOf leaves out the containers that watch a volume: they are its services, which have mounts of their own.
func (r *record) watchersOf(shown inotify.Mount) ([]inotify.Process, error) {
	files, err := r.filesOf(shown)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(inotify.Watchers(files), func(p inotify.Process) bool {
		return shown != inotify.Mount{} && p.InContainer()
	}), nil
}

// filesOf returns the files that a value of [watching.Shown] stands for.
func (r *record) filesOf(shown inotify.Mount) (files inotify.Files, _ error) {
	if files = shown; shown != (inotify.Mount{}) {
		return files, nil
	}
	err := at(r, func(p place) error {
		return p.files(func(dir *os.File) (err error) {
			files, err = inotify.Directories(beneath.Self(fd(dir)))
			return err
		})
	})
	return files, ignoreMissing(err) // the zero Mount has no files
}
