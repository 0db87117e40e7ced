package folders

import (
	"context"
	"os"
	"time"
)

const (
	// trimEvery is how often a volume is asked whether it has changed.
	trimEvery = 5 * time.Minute
	// trimRest is how many times as long as a comparison has taken the next one waits.
	trimRest = 500
)

// trimming is when a hidden directory was last compared with its volume.
type trimming struct {
	head string // of the volume then
	next time.Time
}

// trim has the hidden directory give back the room of files that were deleted from the volume.
func (w *worker) trim(ctx context.Context) error {
	r, t, began := w.record, &w.trimmed, time.Now()
	if !r.knowsHidden() || t.next.IsZero() {
		*t = trimming{next: began.Add(trimEvery)}
	}
	if began.Before(t.next) {
		return nil
	}
	t.next = began.Add(trimEvery)
	if _, err := w.noteSnapshots(ctx); err != nil {
		return err
	}
	head, err := w.cfg.Head(ctx, r.VolumeName)
	if err != nil || head == t.head {
		return err
	}
	began = time.Now()
	return w.directory(func(d directory) error {
		if !d.isCovered() { // these would be the user's current files
			return errUncovered
		}
		return d.both(func(files, volume *os.File) error {
			left, err := program(w.cfg.Program).run(ctx, []*os.File{files, volume}, "trim", r.Files)
			if t.next = began.Add(max(trimEvery, trimRest*time.Since(began))); err != nil {
				return err
			}
			r.Files, t.head = left, head
			return r.save()
		})
	})
}
