package binds

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
)

// IsInner tells whether an entry is another project's attached folder in a directory of this namespace. If that
// directory becomes a live folder, the entry has to become a part of it.
func IsInner(e folder.Entry, namespace, dir string) bool {
	return e.Namespace != namespace && e.State == folder.Attached && e.Path != dir && folder.Contains(dir, e.Path)
}

// whyStaysAround is whyStays for a directory that has inner folders, and nothing else in its way. has is false for others.
func (d Decision) whyStaysAround(s found, before compose.Folder) (why string, has bool, err error) {
	var projects []string
	rest := d
	rest.Entries = slices.DeleteFunc(slices.Clone(d.Entries), func(e folder.Entry) bool {
		inner := IsInner(e, d.Namespace, s.is.Path) && d.Lendable[e.Namespace+"/"+e.Claim]
		if inner && !slices.Contains(projects, e.Namespace) {
			projects = append(projects, e.Namespace)
		}
		return inner
	})
	neighbour := rest.neighbour(s.is) // unasked: the project's own pods have it
	if len(projects) == 0 || s.is.HasProjects || neighbour != "" && neighbour != unasked {
		return "", false, nil
	}
	slices.Sort(projects)
	because := fmt.Sprintf("it contains live folders of %s. %s as one with them, and restart their services",
		strings.Join(projects, ", "), unasked)
	switch {
	case neighbour != "", !d.Agreed && d.Restarts == nil:
		return because, true, nil
	case !d.Agreed && before.Stays == declined:
		return declined, true, nil
	}
	if why, err = d.Disk.Unfit(s.is.Path, path.IsAbs(s.Key)); why == "" && err == nil && !d.Agreed && !d.Restarts(s.Key, projects) {
		why = declined
	}
	return why, true, err
}
