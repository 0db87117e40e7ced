// Package found decides what `up` offers of the data that the machine's disks have from an earlier installation, and
// words that for the user. It changes nothing: apps/compose/deploy asks, and the daemon makes the claims.
// See docs/design/folders.md.
package found

import (
	"path/filepath"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/folder"
)

// Item is a claim that would begin without its earlier data.
type Item struct {
	Claim *v1.PersistentVolumeClaim // as it is planned
	Place Place                     // zero for a named or anonymous volume
	Data  *folder.Found             // nil: none was found
	// Remade: the directory and all its files are later than the data, as after `git clone`, so they do not continue it.
	Remade bool
	// Taken: a claim of that name exists, so it can get no data but its own volume.
	Taken bool
}

// Offer is what the user decides on.
type Offer struct {
	Items []Item // with data
	// Missing are the covers without data, and the items whose data is refused.
	Missing []Item
	// Newer are the items whose own files are newer than their data. They keep these.
	Newer []Item
	// Empty are the items that have neither data nor files of their own.
	Empty []Item
	// Others is the project's data that is not offered.
	Others []folder.Found
	Unread []string // as in [folder.Findings]
}

// Items returns one for each planned claim. places are those of their paths, by source.
func Items(claims []*v1.PersistentVolumeClaim, places map[string]Place) (all []Item) {
	for _, claim := range claims {
		item := Item{Claim: claim}
		if isOfPath(claim) {
			item.Place = places[claim.Annotations[alias.SourceAnnotation]]
		}
		all = append(all, item)
	}
	return all
}

// Existing returns the items that count, given the claims of the namespace. Any of its users can make one under the name
// that `up` will choose. That must not hide a cover, nor data that was asked for.
func Existing(items []Item, claims map[string]*v1.PersistentVolumeClaim, data []folder.Found, asked bool) (all []Item) {
	for _, item := range items {
		old := claims[item.Claim.Name]
		isItsVolume := func(f folder.Found) bool { return f.Name == old.Spec.VolumeName }
		item.Taken = old != nil && (asked || item.Place.Cover) && !slices.ContainsFunc(data, isItsVolume)
		if old == nil || item.Taken || item.Claim.Spec.VolumeName != "" {
			all = append(all, item)
		}
	}
	return all
}

// Candidates names the data that [Match] needs to have measured.
func Candidates(items []Item, data []folder.Found) (names []string) {
	for _, f := range data {
		if slices.ContainsFunc(items, func(i Item) bool { return i.canTake(f) }) {
			names = append(names, f.Name)
		}
	}
	return names
}

// Match gives the items of a namespace their newest data. span is [folder.SpanOf].
func Match(namespace string, items []Item, findings folder.Findings, span func(path string) (folder.Span, error)) (Offer, error) {
	o, left := Offer{Unread: findings.Unread}, slices.Clone(findings.Data)
	slices.SortStableFunc(left, bestFirst)
	for _, item := range items {
		if i := slices.IndexFunc(left, item.canTake); i >= 0 {
			item.Data = new(left[i])
		} else if i := slices.IndexFunc(left, item.wants); i >= 0 && item.Taken {
			item.Data = new(left[i])
			item.Data.Refused = taken(item.Claim)
		}
		if item.Data != nil {
			left = slices.DeleteFunc(left, func(f folder.Found) bool { return f.Name == item.Data.Name })
		}
		if err := o.add(item, span); err != nil {
			return Offer{}, err
		}
	}
	for _, f := range left {
		if f.Bound == "" && (f.Namespace == namespace || slices.ContainsFunc(items, func(i Item) bool { return i.had(f) })) {
			o.Others = append(o.Others, f)
		}
	}
	return o, nil
}

func (o *Offer) add(item Item, span func(path string) (folder.Span, error)) (err error) {
	var own folder.Span
	if item.Data != nil && item.Place.hasFiles() && item.Claim.Spec.VolumeName == "" {
		own, err = span(item.Place.Path)
		item.Remade = !item.Place.File && own.First.After(item.Data.Changed)
	}
	switch {
	case item.Data == nil && !item.Place.Cover && (item.Place.hasFiles() || item.Taken || item.Claim.Spec.VolumeName != ""):
	case item.Data == nil && !item.Place.Cover:
		o.Empty = append(o.Empty, item)
	case item.Data == nil || item.Data.Refused != "":
		o.Missing = append(o.Missing, item)
	case own.Last.After(item.Data.Changed) && !item.Remade:
		o.Newer = append(o.Newer, item)
	default:
		o.Items = append(o.Items, item)
	}
	return err
}

func isOfPath(claim *v1.PersistentVolumeClaim) bool {
	kind := claim.Labels[alias.KindLabel]
	return kind == alias.Directory || kind == alias.File
}

// bestFirst puts newer data first, and of one age a primary before its copy. Refused data has no time, and comes last.
func bestFirst(a, b folder.Found) int {
	switch {
	case !a.Changed.Equal(b.Changed):
		return b.Changed.Compare(a.Changed)
	case a.Copy == b.Copy:
		return 0
	case b.Copy:
		return -1
	}
	return 1
}

// canTake tells whether data is the item's, and is free for it. A claim that exists goes on only with its own volume.
func (i Item) canTake(f folder.Found) bool {
	if volume := i.Claim.Spec.VolumeName; volume != "" {
		return f.Name == volume && !f.InUse
	}
	return !i.Taken && i.wants(f)
}

// wants tells whether data is the item's, and free. Files in the place of a half-released folder are taken for that, joined.
func (i Item) wants(f folder.Found) bool {
	return f.Bound == "" && !f.InUse && i.had(f) && !(f.Partial && i.Place.hasFiles())
}

// had tells whether data was that of the item's claim, or of its path under another name. A container can write a
// cover's notice, so that counts only for a folder that had the same name.
func (i Item) had(f folder.Found) bool {
	switch claim := f.Namespace + "/" + f.Claim; {
	case claim == i.Claim.Namespace+"/"+i.Claim.Name:
		return true
	case f.Path == "" || f.File != i.Place.File:
		return false
	default:
		return f.Path == i.Place.Path || claim == i.Place.CoverOf && filepath.Base(f.Path) == filepath.Base(i.Place.Path)
	}
}
