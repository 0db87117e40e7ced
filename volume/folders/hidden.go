package folders

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// leftBehind is what is known of programs that were in a directory when it was covered, and have stayed with its hidden
// files. No other program can get there.
type leftBehind struct {
	next   time.Time // of a look
	gone   bool      // there was none at the last one
	edited bool      // the hidden files have changed
}

// watchHidden finds out whether such a program has written, for as long as there is one.
func (w *worker) watchHidden(ctx context.Context) error {
	r, l, began := w.record, &w.behind, time.Now()
	if !r.knowsHidden() || l.next.IsZero() {
		*l = leftBehind{next: began.Add(look / 2)}
	}
	if l.gone || l.edited || began.Before(l.next) {
		return nil
	}
	return w.directory(func(d directory) error {
		if !d.isCovered() {
			return errUncovered
		}
		gone := !isOccupied(d.hidden()) // first, so that the last writes are seen
		return d.files(func(files *os.File) error {
			now, err := d.trees.fingerprint(ctx, files)
			if l.next = began.Add(trimRest * time.Since(began)); err == nil {
				l.gone, l.edited = gone, !alike(now, r.Files)
			}
			return err
		})
	})
}

// isOccupied tells whether a process has its working directory, an open file or a mount in a directory with a unique name.
// What cannot be read is of a process that has ended.
func isOccupied(name string) bool {
	all, _ := filepath.Glob("/proc/[0-9]*")
	return slices.ContainsFunc(all, func(process string) bool {
		links, _ := filepath.Glob(process + "/fd/*")
		mounts, _ := os.ReadFile(process + "/mountinfo")
		return bytes.Contains(mounts, []byte(name)) || slices.ContainsFunc(append(links, process+"/cwd"), func(link string) bool {
			target, _ := os.Readlink(link)
			return strings.Contains(target, name)
		})
	})
}
