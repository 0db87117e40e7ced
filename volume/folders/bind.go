package folders

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume/bindmount"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// Binder puts a volume that is on this machine on top of its folder's FUSE mount. mounts.Binder is one.
type Binder interface {
	Show(e folder.Entry, changed func())
	Hide(folder.Entry) error
	Release(context.Context, folder.Entry) error
}

// showDirectly first has a keeper watch the folder: its volume may fail over while the daemon is dead.
func (w *worker) showDirectly() (err error) {
	job := mountwire.Job{Watch: w.mount().dir()}
	if w.watcher == nil || ask(w.watcher, job) != nil {
		if w.watcher, err = w.directories.hold(job); err != nil {
			w.watcher, err = w.watches.hold(job)
		}
		if err != nil {
			return fmt.Errorf("have it watched while the daemon is away: %w", err)
		}
	}
	w.cfg.Binder.Show(w.record.Entry, func() { signal(w.wake) })
	return nil
}

func (w *worker) unwatch() {
	if w.watcher != nil {
		w.watcher.Close()
		w.watcher = nil
	}
}

// exportUnbound is [stepExport], after which no program may write through a bind mount.
func (w *worker) exportUnbound(ctx context.Context) error {
	var local *os.File
	anchor, err := bindmount.Find(w.cfg.Machine.RunDir(), w.record.key())
	if anchor != nil && anchor.Journal == "" { // a journal ends with its anchor
		if local, err = anchor.Open(); err != nil {
			return err
		}
		defer local.Close()
	}
	if err := cmp.Or(err, w.cfg.Binder.Release(ctx, w.record.Entry)); err != nil {
		return err
	}
	return w.directory(func(d directory) error { return d.exportFrom(ctx, local) })
}

// unbind takes the bind mounts of a machine without a daemon away. It fails while a program writes through one.
func (o Offline) unbind() error {
	revoker := bindmount.Revoker{Log: slog.New(slog.DiscardHandler)} // it tells only of what ends with this process
	anchors, err := bindmount.List(o.Machine.RunDir())
	if err != nil {
		return err
	}
	for _, a := range anchors {
		if _, err := revoker.EndWrites(a); err != nil {
			return fmt.Errorf("unmount the folder %s: %w: end that or close its files", a.Folder, err)
		} else if err := a.Remove(); err != nil {
			return err
		}
	}
	return bindmount.Tidy(o.Machine.RunDir())
}
