package fileops

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// Version is what a restore point has at a path.
type Version struct {
	Point    string    `json:"point"`    // as `rookery volumes points` names it
	Snapshot string    `json:"snapshot"` // its name for [Request.From]
	At       time.Time `json:"at"`
	File     File      `json:"file"` // a Summary; its Kind is empty if nothing was there
	// Differs: something was there, which is unlike the present version and those of all newer points.
	Differs bool   `json:"differs"`
	Error   string `json:"error,omitempty"` // why File is not known
}

// History is the answer to Versions.
type History struct {
	Present File      `json:"present"`
	Items   []Version `json:"items"` // of snapshots, the newest first
	// Kept are those of kept data, which only administrators get. They are no step in the volume's history, so each
	// Differs from the present version alone, and is restored only by name.
	Kept []Version `json:"kept,omitempty"`
}

// NewHistory sorts the versions of snapshots, and sets Differs.
func NewHistory(present File, all []Version, kept ...Version) History {
	for i, v := range kept {
		kept[i].Differs = v.File.ETag != "" && v.File.ETag != present.ETag
	}
	slices.SortStableFunc(all, func(a, b Version) int { return b.At.Compare(a.At) })
	seen := map[string]bool{"": true, present.ETag: true}
	for i, v := range all {
		all[i].Differs, seen[v.File.ETag] = !seen[v.File.ETag], true
	}
	return History{present, append([]Version{}, all...), kept}
}

// Summarize carries out Summary. As rsync does, it compares names, sizes, times, owners and modes, and reads no content.
// What an archive leaves out does not count, nor do the times of directories.
func Summarize(ctx context.Context, dir, path string) (sum File, _ error) {
	d, err := beneath.Open(dir)
	if err != nil {
		return sum, err
	}
	defer d.Close()
	if top, err := d.Stat(path); top == nil || err != nil { // also behind a symlink
		return sum, err
	}
	hash := sha256.New()
	err = d.Walk(path, func(name string, fd int, s *unix.Stat_t) error {
		f, err := stat(fd)
		if err != nil || s.Mode&unix.S_IFMT == unix.S_IFSOCK {
			return err
		}
		if name == path {
			sum = File{Meta: f.Meta, Kind: f.Kind}
		} else if f.Modified.After(sum.Modified) {
			sum.Modified = f.Modified
		}
		if fmt.Fprintf(hash, "%q %o %d %d\n", name, s.Mode, s.Uid, s.Gid); f.Kind != "directory" {
			fmt.Fprintln(hash, f.Size, f.Modified.UnixNano())
			sum.Size += f.Size
		}
		return ctx.Err()
	})
	if errors.Is(err, unix.ENOENT) || sum.Kind == "" { // it has just gone
		return File{}, ctx.Err()
	}
	sum.ETag = fmt.Sprintf(`"%.16x"`, hash.Sum(nil))
	return sum, err
}
