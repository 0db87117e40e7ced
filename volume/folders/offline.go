package folders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/files/fileops"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
)

// Offline releases the folders of a machine whose daemon and pods have ended.
type Offline struct {
	Machine folder.Machine
	Program func() (path string, err error) // cmd/mount
	// Local finds a volume's files on this machine. taken is zero unless they are a copy; dir is "" if there are none.
	Local func(ctx context.Context, volume string) (dir string, taken time.Time, err error)
	// Withdrawal is for a folder whose files have to be moved. With DiscardSnapshots, that deletes what this machine has of
	// the user's snapshots and kept data of its volume.
	Withdrawal       func(volume string) (*pools.Withdrawal, error)
	DiscardSnapshots bool
	Out              io.Writer // for the user
}

// Release makes all folders ordinary ones, with the newest data that can be reached. A folder without such data is an
// error, and stays as it is. A daemon that is started later attaches them again.
func (o Offline) Release(ctx context.Context) error {
	if err := o.unbind(); err != nil {
		return err
	}
	records, failed := readRecords(o.Machine)
	for _, r := range records {
		if r.Phase == ordinary {
			continue
		}
		if o.Program == nil {
			return fmt.Errorf("%s is a live folder: run `rookery down --folders` first", r.Path)
		}
		if err := o.one(ctx, r); err != nil && r.isMoving() {
			failed = errors.Join(failed, fmt.Errorf("%s is only partly moved out of its volume, and nothing is lost: %w",
				printable.Text(r.Path), err))
		} else if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s is still a live folder, and its volume is unchanged: %w. "+
				"Remove the cause, or give the folder up by deleting %s", printable.Text(r.Path), err, r.file))
		}
		for _, kept := range r.kept() {
			fmt.Fprintf(o.Out, "%s has another version of %s.\n", printable.Text(kept), printable.Text(r.Path))
		}
	}
	if failed = errors.Join(failed, updateBootUnit(o.Machine)); failed != nil {
		return failed
	}
	return errors.Join(unstageAll(o.Machine, forDirectories), unstageAll(o.Machine, forFiles))
}

func (o Offline) one(ctx context.Context, r *record) error {
	m := mount{record: r, machine: o.Machine, stage: func() error { return nil }}
	if err := m.follow(); err != nil {
		return err
	} else if !r.File {
		return at(r, func(p place) error { return o.release(ctx, p, m) })
	}
	if hasCover(r) {
		if err := at(r, func(p place) error { return o.file(ctx, p) }); err != nil {
			return err
		}
	}
	r.Written = false
	return cmp.Or(m.unbind(), r.save())
}

// file gives a single file what its service has written, as far as this machine has that.
func (o Offline) file(ctx context.Context, p place) error {
	r := p.record
	dir, _, err := o.Local(ctx, r.VolumeName)
	if err != nil {
		return err
	}
	if dir != "" {
		pair := p.pair(storedFiles(dir))
		pair.Restored = func(context.Context) (bool, error) { return false, errOlder }
		if r.Base, err = pair.Sync(ctx, r.Base); err != nil && !errors.Is(err, errOlder) {
			return err
		}
	}
	_, err = fmt.Fprintf(o.Out, "%s has the version of %s. Another peer may have a newer one, which `rookery compose cp` gets.\n",
		printable.Text(r.Path), time.Unix(0, r.Base.Modified).Format(time.DateTime))
	return err
}

var errOlder = errors.New("the volume's file is the older one")

// storedFiles is a directory of the store, which is only read.
type storedFiles string

func (dir storedFiles) File(_ context.Context, r fileops.Request) (fileops.File, io.ReadCloser, error) {
	switch r.Op {
	case fileops.Get:
		return fileops.Read(string(dir), r)
	case fileops.Put:
		return fileops.File{}, nil, errOlder
	}
	f, err := fileops.Describe(string(dir), r.Path)
	return f, nil, err
}

func (o Offline) release(ctx context.Context, p place, m mount) error {
	d, outcome := directory{p, program(o.Program), m}, "is an ordinary directory again, with the current data"
	if p.record.isMoving() {
		if err := o.move(d, func(m mover) error { return m.resume(ctx) }); err != nil {
			return err
		}
	}
	own := false // the data is this machine's primary
	if p.record.Phase == covered && !answers(m) {
		dir, taken, err := o.Local(ctx, p.record.VolumeName)
		d.volume = onDisk{m, dir}
		switch {
		case err != nil:
			return err
		case dir == "":
			return fmt.Errorf("no pool of this machine has the data of claim %s/%s, and no other peer serves it now; "+
				"if one has it, start rookery and run `rookery compose down` in the project", p.record.Namespace, p.record.Claim)
		case taken.IsZero():
			own, outcome = true, "is an ordinary directory again, with the data that this machine's pods had last. "+
				"If they have failed over to another peer, that peer has newer data"
		default:
			outcome = "is an ordinary directory again, with this machine's copy of " + taken.Local().Format(time.DateTime) +
				". Another peer may have newer data"
		}
	}
	err := d.release(ctx)
	if short, is := errors.AsType[noRoom](err); is && own {
		if err = o.move(d, func(m mover) error { return o.beginMove(ctx, m, short) }); err == nil {
			err = d.restore()
		}
	} else if is {
		err = short.or(moveHere)
	}
	if err != nil {
		return err
	} else if p.record.Move == moved {
		outcome += ". Its volume has left this machine: before this project runs here again, run `rookery compose down`"
	}
	_, err = fmt.Fprintf(o.Out, "%s %s.\n", printable.Text(p.record.Path), outcome)
	return err
}

// answers tells whether a volume is still staged, and other peers serve it.
func answers(m mount) bool {
	points, _ := m.points() // without them it is not known to be
	if _, staged := points[m.dir()]; !staged {
		return false
	}
	_, err := os.ReadDir(m.dir())
	return err == nil
}

// onDisk is a mount whose files are read from this machine's store.
type onDisk struct {
	mount
	path string
}

func (o onDisk) open() (*os.File, error) { return os.Open(o.path) }
