package folders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// volumeSide is what attaching and releasing need of a directory's volume.
type volumeSide interface {
	// open returns its files.
	open() (*os.File, error)
	// bind has the folder show them, seal has it fail instead, and unbind ends either. All are idempotent.
	bind() error
	seal() error
	unbind() error
}

// trees compares and copies directories. cmd/mount does: the daemon never waits for a mount that it may serve itself.
type trees interface {
	fingerprint(ctx context.Context, dir *os.File) (string, error)
	// mirror makes to equal to from. Files with one size and time are equal, unless they were touched after since.
	mirror(ctx context.Context, from, to *os.File, since int64) error
	// measure tells what mirror would take of the disk.
	measure(ctx context.Context, from, to *os.File) (mountwire.Room, error)
	// outline is mirror that leaves regular files empty. move then fills some of them, and deletes that data in from.
	outline(ctx context.Context, from, to *os.File) error
	move(ctx context.Context, from, to *os.File, bytes int64) (mountwire.Progress, error)
	// difference names a file whose content differs; "": there is none.
	difference(ctx context.Context, a, b *os.File) (string, error)
}

// directory takes the steps for a folder that is one. Each ends by recording the next phase.
type directory struct {
	place
	trees  trees
	volume volumeSide
}

// importer calls mirror, which changes the volume, with the record saying [record.Importing]. After it has succeeded, no
// failover takes that change back.
type importer func(mirror func() error) error

// verdict says what becomes of a directory's own files when it is attached.
type verdict int

const (
	obsolete    verdict = iota // the volume has all of them, or has superseded them
	newer                      // they replace the volume's
	conflicting                // both sides have changed: the volume goes on, and they are kept
)

// alike tells whether two fingerprints differ at most in when their files were last touched.
func alike(a, b string) bool {
	a, _, _ = strings.Cut(a, " ")
	b, _, _ = strings.Cut(b, " ")
	return a == b
}

// judge compares the fingerprints of files that were touched, and of their volume, with the record's. used: a pod has
// the volume.
func judge(r *record, files, volume string, used bool) verdict {
	switch {
	case alike(files, volume) && r.Files == "" && !r.Importing && r.Wins != folder.TheFolder:
		return obsolete
	case !used && (r.Importing || r.Fresh || alike(volume, r.Volume)):
		return newer
	case alike(files, volume), alike(files, r.Files) && !r.Importing:
		return obsolete
	}
	return conflicting
}

// importAhead is [stepImport]: what takes long or may not fit is done while the user still has the files.
func (d directory) importAhead(ctx context.Context, used bool, around importer) error {
	r := d.record
	if d.isCovered() {
		return fmt.Errorf("it is the mount point of another volume: see %s in it", folder.Notice)
	}
	if !d.has(d.name) && r.Volume == "" && !r.Fresh && !r.Importing { // it was abandoned, and cannot count as newer
		if err := unix.Mkdirat(fd(d.parent), d.name, 0o755); err != nil {
			return err
		}
	}
	if _, err := d.send(ctx, used, around); err != nil {
		return err
	}
	return r.enter(covering)
}

// takeOver is [stepCover]: it hides the directory's own files, imports their last changes, and mounts the volume.
func (d directory) takeOver(ctx context.Context, used bool, around importer) error {
	if err := d.cover(); err != nil {
		return err
	}
	if err := d.volume.seal(); err != nil {
		return err
	}
	found, err := d.send(ctx, used, around)
	if err == nil && found == conflicting {
		err = d.keepFiles()
	}
	if err != nil {
		return err
	}
	r := d.record
	r.Fresh, r.Importing, r.Volume, r.Wins = false, false, "", ""
	if err := r.enter(covered); err != nil {
		return err
	}
	return d.show()
}

var errUncovered = errors.New("the directory on which it was mounted is gone: mount its disk, or run `rookery compose up -d` " +
	"in its project's directory")

// show mounts the volume on a folder that is covered.
func (d directory) show() error {
	if !d.isCovered() {
		return errUncovered
	}
	return errors.Join(d.volume.bind(), d.in(d.name, d.keepStrays))
}

// both calls do with the directory's own files and the volume's.
func (d directory) both(do func(files, volume *os.File) error) error {
	volume, err := d.volume.open()
	if err != nil {
		return err
	}
	defer volume.Close()
	return d.files(func(files *os.File) error { return do(files, volume) })
}

// send imports the directory's own files if they are newer.
func (d directory) send(ctx context.Context, used bool, around importer) (found verdict, err error) {
	r, began := d.record, time.Now().Unix()
	err = d.both(func(files, volume *os.File) error {
		ours, err := d.trees.fingerprint(ctx, files)
		if err != nil || ours == r.Files && !r.Importing {
			return err
		}
		theirs, err := d.trees.fingerprint(ctx, volume)
		if err == nil && r.lacksBase() {
			if found, err = d.judgeContents(ctx, files, volume, used); err != nil || found == conflicting {
				return err
			} else if found == obsolete {
				r.Files, r.Volume = ours, theirs
				return r.save()
			}
			r.Volume = theirs
		}
		if found = judge(r, ours, theirs, used); err != nil || found != newer && !alike(ours, theirs) {
			return err
		}
		if found == newer {
			if err := around(func() error { return d.trees.mirror(ctx, files, volume, r.Equal) }); err != nil {
				return fmt.Errorf("copy its changes into the volume: %w", err)
			}
			if theirs, err = d.trees.fingerprint(ctx, volume); err != nil {
				return err
			}
		}
		r.Files, r.Volume, r.Equal, r.Fresh, r.Importing = ours, theirs, began, false, false
		return r.save()
	})
	return found, err
}

// judgeContents judges sides without a base by content, because a copy from another machine has other times and owners. If the
// user has chosen the folder's files, the volume's are first kept beside them.
func (d directory) judgeContents(ctx context.Context, files, volume *os.File, used bool) (verdict, error) {
	if at, err := d.trees.difference(ctx, files, volume); err != nil || at == "" {
		return obsolete, err
	} else if used || d.record.Wins != folder.TheFolder {
		return conflicting, nil
	}
	return newer, d.keepCopy(func(to *os.File) error { return d.trees.mirror(ctx, volume, to, 0) })
}

// release takes all steps that make the folder an ordinary one with the volume's files, without asking the cluster.
func (d directory) release(ctx context.Context) error {
	if d.record.Phase == covered {
		if err := d.export(ctx); err != nil {
			return err
		}
	}
	return d.restore()
}

// restore is [stepUncover]: it puts the directory's own files back in their place, as they are.
func (d directory) restore() error {
	if err := d.record.enter(uncovering); err != nil {
		return err
	}
	if err := d.volume.unbind(); err != nil {
		return err
	}
	if err := d.uncover(); err != nil {
		return err
	}
	return d.record.enter(ordinary)
}

// export is [stepExport]: it updates the covered files. The folder stays mounted for all but the last changes.
func (d directory) export(ctx context.Context) error { return d.exportFrom(ctx, nil) }

// exportFrom takes all but those from local, unless that is nil: the volume's files on this machine's disk.
func (d directory) exportFrom(ctx context.Context, local *os.File) error {
	r := d.record
	if err := d.keepEdits(ctx); err != nil {
		return err
	}
	err := d.both(func(files, volume *os.File) error { return d.checkRoom(ctx, cmp.Or(local, volume), files) })
	if err != nil {
		return err
	}
	r.Files = scratch
	if err := r.save(); err != nil {
		return err
	}
	return d.both(func(files, volume *os.File) error {
		began := time.Now().Unix()
		if err := d.trees.mirror(ctx, cmp.Or(local, volume), files, r.Equal); err != nil {
			return fmt.Errorf("copy the volume's files into it: %w", err)
		}
		if err := d.volume.seal(); err != nil {
			return err
		}
		// Before the last copy: a file that is still open may change the volume later, and the next attach has to see that.
		theirs, err := d.trees.fingerprint(ctx, volume)
		if err := cmp.Or(err, d.trees.mirror(ctx, volume, files, began)); err != nil {
			return err
		}
		ours, err := d.trees.fingerprint(ctx, files)
		if err != nil {
			return err
		}
		r.Files, r.Volume, r.Equal = ours, theirs, time.Now().Unix()
		return r.enter(uncovering)
	})
}

// keepEdits moves what was written below the folder's mount beside the folder, so that the rest can be overwritten.
func (d directory) keepEdits(ctx context.Context) error {
	if !d.isCovered() {
		return errUncovered
	}
	if err := d.in(d.name, d.keepStrays); err != nil { // those of a longer time may be a database that has begun anew
		return err
	}
	return d.files(func(files *os.File) error {
		// A shell that was in the directory when it was covered has stayed with these files.
		ours, err := d.trees.fingerprint(ctx, files)
		if err == nil && !alike(ours, d.record.Files) && d.record.Files != scratch {
			return d.keepFiles()
		}
		return err
	})
}
