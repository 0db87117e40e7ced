package folders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume/folders/filesync"
)

// compare implements [folder.Machine.Compare].
func (m *Manager) compare(ctx context.Context, e folder.Entry) (difference string, err error) {
	r := &record{Entry: e}
	err = at(r, func(p place) error {
		if e.File {
			equal, err := p.pair(m.cfg.Files).Equal(ctx)
			if !equal {
				difference = strconv.Quote(p.name)
			}
			return err
		}
		return m.readVolume(e, func(volume *os.File) error {
			return p.in(p.name, func(files *os.File) (err error) {
				difference, err = program(m.cfg.Program).difference(ctx, files, volume)
				return err
			})
		})
	})
	return difference, err
}

// readVolume mounts a claim for one call, whichever machine has its folder.
func (m *Manager) readVolume(e folder.Entry, read func(*os.File) error) (failed error) {
	m.comparing.Lock()
	defer m.comparing.Unlock()
	job, err := m.job(e, filepath.Join(m.cfg.Machine.RunDir(), "compared"))
	if err != nil {
		return err
	}
	job.Route, job.ReadOnly = job.Route+"?readonly", true
	defer func() { failed = errors.Join(failed, m.directories.unmount(job.Dir)) }()
	if err := errors.Join(unstage(job.Dir), m.directories.mount(job)); err != nil { // a killed daemon may have left one
		return err
	}
	volume, err := openStaged(job.Dir)
	if err != nil {
		return err
	}
	defer volume.Close()
	return read(volume)
}

// changePath gives a single file or an ordinary directory another place on this machine.
func (w *worker) changePath(ctx context.Context, e folder.Entry) error {
	r := w.record
	if r.Path == e.Path {
		return nil
	}
	claim, err := w.current(ctx, r.Namespace, r.Claim)
	switch {
	case claim == nil || err != nil || r.Retired:
	case e.Wins != "":
		err = w.retire(ctx, claim)
	case r.needsSeal() && hasCover(r): // the former file keeps all that its service has written
		err = w.withPair(func(pair filesync.Pair) error { return w.syncFile(ctx, claim, pair) })
	}
	w.disarmSeal()
	if err := cmp.Or(err, w.mount().unbind()); err != nil {
		return err
	}
	r.Path, w.lag = e.Path, lag{}
	w.holdParent()
	return nil
}

// retire is for a folder whose claim has another one. It takes the outdated files out of the way, so that nobody edits
// them or backs them up as the current ones.
func (w *worker) retire(ctx context.Context, claim *v1.PersistentVolumeClaim) error {
	r := w.record
	_, ofPath, err := w.users(ctx, r)
	if err != nil {
		return err
	}
	shared := ofPath != "" || slices.ContainsFunc(w.all(), func(other *worker) bool {
		e := other.seen.Load()
		return e.Namespace != r.Namespace && folder.Overlap(e.Path, r.Path)
	})
	// Such a file, a certificate for one, is the machine's own.
	shared = shared || r.File && !r.Written && filepath.IsAbs(claim.Annotations[alias.SourceAnnotation])
	w.disarmSeal()
	err = w.directory(func(d directory) error {
		switch {
		case w.isForeign(claim) && d.isMarkedBy(folder.StatusOf(claim).Peer), shared && (r.File || r.Phase == ordinary):
			return d.volume.unbind()
		case r.File || r.Phase == ordinary:
			return errors.Join(d.volume.unbind(), d.setAside(ctx, d.parent, d.name))
		case d.isCovered():
			return d.abandon(ctx)
		}
		if err := d.restore(); err != nil {
			return err
		}
		return d.setAside(ctx, d.parent, d.name)
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // else the user has deleted it
		return err
	}
	w.lag = lag{}
	r.forgetBase()
	return r.enter(ordinary)
}

// abandon takes the cover away, and leaves the outdated files under another name.
func (d directory) abandon(ctx context.Context) error {
	if err := d.in(d.name, func(cover *os.File) error { return d.setAside(ctx, cover, d.hidden()) }); err != nil {
		return err
	}
	d.record.forgetBase()
	return d.restore()
}

// setAside moves the folder's own files, which dir has under a name, beside the folder. They are called outdated only if
// the volume is known to have had all of them.
func (d directory) setAside(ctx context.Context, dir *os.File, name string) (err error) {
	r, edited := d.record, false
	switch {
	case removeEmpty(dir, name):
		return nil
	case r.File:
		edited, err = d.pair(nil).Edited(ctx, r.Base)
	case r.Files != scratch:
		err = d.files(func(files *os.File) error {
			now, err := d.trees.fingerprint(ctx, files)
			edited = !alike(now, r.Files)
			return err
		})
	}
	if edited || err != nil {
		return d.keep(dir, name)
	}
	return move(dir, name, d.parent, r.nameBeside("outdated"))
}

// mark notes on the parent directory that a peer has taken the folder over. Peers in containers of one machine can share
// that directory, and the former one must then leave it alone.
func (p place) mark(peer string) error {
	name, value, err := p.markOf(peer)
	if err == nil {
		err = unix.Fsetxattr(fd(p.parent), name, []byte(value), 0)
	}
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

func (p place) isMarkedBy(peer string) bool {
	name, want, unread := p.markOf(peer)
	value := make([]byte, len(want))
	_, err := unix.Fgetxattr(fd(p.parent), name, value)
	return unread == nil && err == nil && string(value) == want
}

// markOf has the inode in its value, so that a copy of the directory does not count.
func (p place) markOf(peer string) (name, value string, _ error) {
	var parent unix.Stat_t
	err := unix.Fstat(fd(p.parent), &parent)
	return "user" + p.hidden(), fmt.Sprint(peer, " ", parent.Ino), err
}
