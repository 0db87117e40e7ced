package trust

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/bundle"
)

// ErrApplied is that the site has all of this very bundle already.
var ErrApplied = errors.New("was applied here already")

// Record is of the last bundle of a name that has begun to change the site.
type Record struct {
	Serial int64  `json:"serial"`
	Digest string `json:"digest"` // of its header
	// Complete is false while it may be applied again: it was interrupted, or a peer was left out.
	Complete bool `json:"complete,omitempty"`
	// Images are its images by id, Earlier those of the bundle before, to which an undo returns, and Spent those of
	// still earlier ones that have not been released yet.
	Images  []string `json:"images,omitempty"`
	Earlier []string `json:"earlier,omitempty"`
	Spent   []string `json:"spent,omitempty"`
}

// Records are by the bundles' names.
type Records map[string]Record

// Admit says why a bundle with this digest may not change the site. A site that has had bundles takes one of another
// name only with add. No clock has a part in it.
func (all Records) Admit(info bundle.Info, digest string, add bool) error {
	last, known := all[info.Name]
	switch {
	case info.Name == "":
		return nil // of format 1, which has no order
	case !known && len(all) > 0 && !add:
		return fmt.Errorf("the bundle is called %q, and this site takes %s. If it is meant for this site too, add --add",
			info.Name, strings.Join(slices.Sorted(maps.Keys(all)), ", "))
	case info.Serial < last.Serial:
		return fmt.Errorf("bundle %d is older than bundle %d, which this site has. To go back, run `rookery sync undo %s`, "+
			"or pack the old files with --serial %d", info.Serial, last.Serial, info.Name, last.Serial+1)
	case info.Serial == last.Serial && digest != last.Digest:
		return fmt.Errorf("this site has another bundle with the serial number %d: pack this one with --serial %d",
			last.Serial, last.Serial+1)
	case info.Serial == last.Serial && last.Complete:
		return fmt.Errorf("bundle %d %w; `rookery sync list` shows what became of it. --images-only loads its images again. "+
			"If its source was removed, delete the key %s of the ConfigMap kube-system/%s, and apply it again",
			info.Serial, ErrApplied, info.Name, recordsName)
	}
	return nil
}

// Begin is the record from which on an admitted bundle may change the site.
func (all Records) Begin(info bundle.Info, digest string) Record {
	last := all[info.Name]
	if last.Digest == digest {
		return last
	}
	next := Record{Serial: info.Serial, Digest: digest, Earlier: last.Images}
	if info.OnlyProgram() {
		next.Images, next.Earlier = last.Images, last.Earlier
	}
	for _, image := range info.Images {
		next.Images = append(next.Images, image.ID)
	}
	needed := slices.Concat(next.Images, next.Earlier)
	for name, other := range all {
		if name != info.Name {
			needed = slices.Concat(needed, other.Images, other.Earlier)
		}
	}
	for _, id := range slices.Concat(last.Spent, last.Earlier) {
		if !slices.Contains(needed, id) && !slices.Contains(next.Spent, id) {
			next.Spent = append(next.Spent, id)
		}
	}
	return next
}
