package folders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/rundigitalplatform/rookery/internal/folder"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// Offline releases the folders of a machine whose daemon and pods have ended.
type Offline struct {
	Machine folder.Machine
	Program func() (path string, err error) // cmd/mount
	// Local finds a volume's files on this machine. taken is zero unless they are a copy; dir is "" if there are none.
	Local func(volume string) (dir string, taken time.Time, err error)
	Out   io.Writer // for the user
}

// Release makes all directories ordinary ones, with the newest data that can be reached. A daemon that is started later
// attaches them again.
func (o Offline) Release(ctx context.Context) error {
	records, failed := readRecords(o.Machine)
	for _, r := range records {
		if r.File && r.Phase == covered {
			fmt.Fprintf(o.Out, "%s stays as it is, and is no longer kept equal to its service's.\n", printable.Text(r.Path))
		}
		if r.File || r.Phase == ordinary {
			continue
		}
		if o.Program == nil {
			return fmt.Errorf("%s is a live folder: run `rookery down --folders` first", r.Path)
		}
		m := mount{record: r, machine: o.Machine, stage: func() error { return nil }}
		if err := cmp.Or(m.follow(), at(r, func(p place) error { return o.release(ctx, p, m) })); err != nil {
			failed = errors.Join(failed, fmt.Errorf("give %s its files back: %w (to give it up, delete %s)", r.Path, err, r.file))
		}
		for _, kept := range r.kept() {
			fmt.Fprintf(o.Out, "%s has another version of %s.\n", printable.Text(kept), printable.Text(r.Path))
		}
	}
	if failed != nil {
		return failed
	}
	return unstageAll(o.Machine)
}

func (o Offline) release(ctx context.Context, p place, m mount) error {
	d, outcome := directory{p, program(o.Program), m}, "is an ordinary directory again, with the current data"
	release := func() error { return d.release(ctx) }
	if p.record.Phase == covered && !answers(m) {
		dir, taken, err := o.Local(p.record.VolumeName)
		d.volume = onDisk{m, dir}
		switch {
		case err != nil:
			return err
		case dir == "":
			outcome = fmt.Sprintf("is gone, because only other peers have its data: get that with `rookery volumes export %s/%s`",
				p.record.Namespace, p.record.Claim)
			release = d.abandon
		case taken.IsZero():
			outcome = "is an ordinary directory again, with the data that this machine's pods had last. If they have gone on " +
				"elsewhere, that peer has newer data"
		default:
			outcome = "is an ordinary directory again, with this machine's copy of " + taken.Local().Format(time.DateTime) +
				". Another peer may have newer data"
		}
	}
	if err := release(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(o.Out, "%s %s.\n", printable.Text(p.record.Path), outcome)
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

// abandon takes the cover away, and keeps the outdated files under another name.
func (d directory) abandon() error {
	d.record.estrange()
	if err := d.keepFiles(); err != nil {
		return err
	}
	return d.restore()
}

// onDisk is a mount whose files are read from this machine's store.
type onDisk struct {
	mount
	path string
}

func (o onDisk) open() (*os.File, error) { return os.Open(o.path) }
