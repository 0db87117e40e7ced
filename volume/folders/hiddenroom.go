package folders

import (
	"cmp"
	"context"
	"fmt"
	"os"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// weightUnit is what a weight is rounded down to, so that few changes are written to the claim.
const weightUnit = 16 << 20

// weight is how many bytes the hidden files took when they had a fingerprint.
type weight struct {
	Files string `json:"files"`
	Bytes int64  `json:"bytes,omitempty"`
}

// knowsHidden tells a covered directory whose hidden files are an earlier state of its volume.
func (r *record) knowsHidden() bool {
	return !r.File && r.Phase == covered && r.Files != "" && r.Files != scratch
}

// hiddenBytes is [folder.Status.Hidden].
func (r *record) hiddenBytes() int64 {
	if !r.knowsHidden() || r.Weight.Files != r.Files {
		return 0
	}
	return r.Weight.Bytes
}

// weigh measures the hidden files after they have changed. The next pass tells the claim.
func (w *worker) weigh() error {
	r := w.record
	if !r.knowsHidden() || r.Weight.Files == r.Files {
		return nil
	}
	defer signal(w.wake)
	r.Weight = weight{Files: r.Files} // a failure is not repeated
	return cmp.Or(w.directory(directory.weigh), r.save())
}

func (d directory) weigh() error {
	return d.hiddenFiles(func(files *os.File) error {
		bytes, err := beneath.Allocated(beneath.Self(fd(files)))
		d.record.Weight = weight{d.record.Files, bytes / weightUnit * weightUnit}
		return err
	})
}

// hiddenFiles is [place.files] that never gives the user's current files.
func (d directory) hiddenFiles(do func(*os.File) error) error {
	if !d.isCovered() {
		return errUncovered
	}
	return d.files(do)
}

// deleteHiddenOnRequest carries out [folder.HiddenAnnotation], and removes it. Only a person may ask for that: until
// the copy that gets their room is complete, the primary has the only data.
func (w *worker) deleteHiddenOnRequest(ctx context.Context) error {
	r := w.record
	cached, _, _ := w.claims.GetStore().GetByKey(r.Namespace + "/" + r.Claim) // a cache has no errors
	claim, _ := cached.(*v1.PersistentVolumeClaim)
	if claim == nil || claim.UID != r.UID || w.isForeign(claim) ||
		claim.Annotations[folder.HiddenAnnotation] != folder.DeleteHidden {
		return nil
	}
	if r.knowsHidden() {
		if head, err := w.cfg.Head(ctx, r.VolumeName); err != nil || head == "" {
			return fmt.Errorf("its hidden files stay until its volume can be read: %w", cmp.Or(err, errNoVolume))
		}
		if err := w.directory(func(d directory) error { return d.deleteHidden(ctx, w.cfg.Program) }); err != nil {
			return fmt.Errorf("delete its hidden files: %w", err)
		}
	}
	return w.change(ctx, claim, func(c *v1.PersistentVolumeClaim) { delete(c.Annotations, folder.HiddenAnnotation) })
}

// deleteHidden trims the hidden files as for an empty volume. So they stay if somebody has written to them.
func (d directory) deleteHidden(ctx context.Context, p program) error {
	path, err := os.MkdirTemp("", "rookery-empty-")
	if err != nil {
		return err
	}
	defer os.Remove(path)
	empty, err := os.Open(path)
	if err != nil {
		return err
	}
	defer empty.Close()
	return d.hiddenFiles(func(files *os.File) error {
		left, err := p.run(ctx, []*os.File{files, empty}, "trim", d.record.Files)
		if err != nil {
			return err
		}
		d.record.Files = left
		return d.record.save()
	})
}
