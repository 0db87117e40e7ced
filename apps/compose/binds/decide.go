package binds

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
)

// Disk is this machine's files.
type Disk interface {
	Look(path string) (Facts, error)
	// Unfit says why the files at a path cannot go into a volume, beside those before them; "": they can.
	Unfit(path string, absolute bool) (string, error)
	// HardLinks returns the files that directories which are copied into volumes share, also with those that stay.
	HardLinks(copied, staying []string) (HardLinks, error)
}

// Facts are what is at a path.
type Facts struct {
	Path string // without symlinks
	// File: it exists, and is no directory. Empty is also what is Missing.
	File, Missing, Empty bool
	// Stays says why nothing can be mounted on it.
	Stays string
	// OtherDisk: it is on neither the file system of the volumes nor that of the project.
	OtherDisk bool
	// HasProjects: it is outside the project, and has the directories of others.
	HasProjects bool
}

// Decision has what the folders of one project depend on.
type Decision struct {
	Namespace, Directory string
	Site                 compose.Site   // with the Folders of the last time
	Entries              []folder.Entry // of all projects on this machine
	Pods                 []v1.Pod       // of this machine
	Disk                 Disk
	// Lendable are the claims of other projects' folders that this one's pods could use, by NAMESPACE/NAME.
	Lendable map[string]bool
	// IsOriginal tells the claims of bind mounts.
	IsOriginal func(*v1.PersistentVolumeClaim) bool
	// Agreed: all absolute paths may be taken over. Otherwise Agrees, unless it is nil, asks that of one.
	Agreed bool
	Agrees func(path string) bool
	// Restarts is as Agrees, for a path that has the folders of other projects in it.
	Restarts func(path string, projects []string) bool
	// Splits is as Agrees, for directories that share files. Warn is told of these whatever the answer.
	Splits func(HardLinks) bool
	Warn   func(message string)

	sources []found
}

// Why a path stays that needs the user's word.
const (
	unasked  = "`down` and `up --folders=live` would replicate it"
	declined = "you declined replication; " + unasked
)

// Decide returns the next [compose.Folders.Sources].
func (d Decision) Decide(sources []Source) (map[string]compose.Folder, error) {
	var all []found
	for _, s := range sources {
		facts, err := d.look(s)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.Path, err)
		}
		all = append(all, found{s, facts})
	}
	slices.SortStableFunc(all, func(a, b found) int { return cmp.Compare(a.is.Path, b.is.Path) }) // parents first
	d.sources = all
	decided := map[string]compose.Folder{}
	var outer []compose.Folder
	for _, s := range all {
		f, err := d.decide(s, outer)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.Path, err)
		} else if f.Path != "" {
			decided[s.Key], outer = f, append(outer, f)
		}
	}
	return decided, d.keepHardLinks(decided)
}

type found struct {
	Source
	is Facts
}

// look does not ask a mounted volume, which may be away.
func (d Decision) look(s Source) (Facts, error) {
	for _, e := range d.Entries {
		if e.Path == s.Path && e.State == folder.Attached && !e.File {
			return Facts{Path: e.Path}, nil
		}
	}
	facts, err := d.Disk.Look(s.Path)
	known := slices.ContainsFunc(d.Entries, func(e folder.Entry) bool { return e.Path == facts.Path })
	if errors.Is(err, ErrCovered) && !known {
		return facts, errors.New("it is left from a live folder that this peer no longer has, and lacks the current " +
			"files: `umount` it if need be, and rename it. The next `up` then takes those of its claim, if that exists or was restored")
	}
	if before := d.Site.Folders.Sources[s.Key]; facts.Missing && before.File && before.Sub == "" {
		facts.File = true
	}
	return facts, err
}

// decide is zero for a source that is treated as in [compose.CopiedFolders].
func (d Decision) decide(s found, outer []compose.Folder) (none compose.Folder, _ error) {
	before, stays := d.Site.Folders.Sources[s.Key], compose.Folder{Path: s.is.Path, File: s.is.File}
	overlaps := func(e folder.Entry) bool { return folder.Overlap(e.Path, s.is.Path) }
	stays.Overlaps = s.is.Path != "/" && (s.is.HasProjects || slices.ContainsFunc(d.Entries, overlaps))
	borrowed, can := d.borrow(s, before)
	if f, has := d.inClaim(s); has && before.Borrowed == "" { // else that claim is from before
		if why := d.neighbour(s.is); f.Path == "" && (before.Top != "" || d.Agreed) && why != "" {
			return none, fmt.Errorf("its volume cannot be mounted on it, because %s", why)
		}
		return f, d.checkUnmoved(f)
	}
	sent := s.Spread && !s.Written && !(can && before.Borrowed != "") // scaling must not cut a service off its folder
	if s.Placed && !can || sent || s.Required && s.is.Missing || d.isElsewhere(s) {
		return none, nil
	}
	if !can && (before.Stays != "" || before.Borrowed != "") && d.Site.Folders.Peer != d.Site.Local && s.is.Empty {
		return none, fmt.Errorf("it is not replicated, and only %s has its files: copy them here first", d.Site.Folders.Peer)
	}
	for _, f := range outer {
		switch {
		case !folder.Contains(f.Path, s.is.Path):
		case f.Stays == "":
			f.Sub = below(f.Path, s.is.Path)
			return f, nil
		default:
			stays.Stays = "it is in " + f.Path
			return stays, nil
		}
	}
	if can {
		return borrowed, nil
	}
	var err error
	if stays.Stays, err = d.whyStays(s, before); stays.Stays != "" || err != nil {
		return stays, err
	}
	return compose.Folder{Top: s.Key, Path: s.is.Path, File: s.is.File}, nil
}

// borrow finds another project's volume with a source's current data. A released one counts only if this project has had
// it before: so the order of `up` does not matter, and a project that was given up keeps nothing.
func (d Decision) borrow(s found, before compose.Folder) (f compose.Folder, can bool) {
	if s.Stays != "" || s.is.Stays != "" || s.Placed && s.Spread {
		return f, false
	}
	f, can = before, d.Lendable[before.Borrowed] // its folder may be on a machine that is lost
	for _, e := range d.Entries {
		in := compose.Folder{Borrowed: e.Namespace + "/" + e.Claim, Path: e.Path, File: e.File, Sub: below(e.Path, s.is.Path)}
		// A single file that is only read gets a volume of its own: one certificate must not put all projects on one peer.
		has := d.Lendable[in.Borrowed] && folder.Contains(e.Path, s.is.Path) && (!e.File || s.Written)
		if has && e.State == folder.Attached {
			return in, true
		} else if in.Borrowed == before.Borrowed {
			f, can = in, has && d.neighbour(Facts{Path: e.Path, File: e.File}) == ""
		}
	}
	return f, can
}

// checkUnmoved is an error for a source that leads elsewhere than to the directory on which its volume is mounted.
func (d Decision) checkUnmoved(f compose.Folder) error {
	for _, claim := range d.Site.Claims {
		e := d.entry(claim)
		if e.State != folder.Attached || e.File || e.Path == f.Path || claim.Annotations[alias.SourceAnnotation] != f.Top {
			continue
		}
		if there, err := d.Disk.Look(e.Path); err != nil || !there.Missing {
			return fmt.Errorf("the project's volume for it is mounted on %s: run `rookery compose down` first", e.Path)
		}
	}
	return nil
}

func below(dir, path string) string { return strings.TrimPrefix(strings.TrimPrefix(path, dir), "/") }

// inClaim finds a source whose current data is in a claim, and so has to go on with that. The result is zero if that is a
// copy which cannot be mounted here.
func (d Decision) inClaim(s found) (f compose.Folder, has bool) {
	copied := false
	for _, name := range slices.Sorted(maps.Keys(d.Site.Claims)) {
		claim := d.Site.Claims[name]
		kind, top := claim.Labels[alias.KindLabel], claim.Annotations[alias.SourceAnnotation]
		entry := d.entry(claim)
		if !d.IsOriginal(claim) || entry.State == folder.Released || entry.State == folder.Importing {
			continue
		}
		in := compose.Folder{Top: top, Path: entry.Path, File: kind == alias.File}
		if entry.Path != "" && !in.File && folder.Contains(entry.Path, s.is.Path) {
			in.Sub = below(entry.Path, s.is.Path)
			return in, true
		}
		there := top
		if !path.IsAbs(top) {
			there = path.Join(d.Directory, top)
		}
		switch {
		case entry.Path != "" && top == s.Key:
			in.Path = s.is.Path
			return in, true
		case entry.Path != "":
		case !folder.Contains(there, s.Path):
			copied = copied || folder.Contains(s.Path, there)
		case !d.isGiven(top) && top == s.Key: // the user is asked, as for a new one
		case has, !d.isGiven(top):
			copied = true
		default:
			is, err := d.Disk.Look(there)
			if in.Path, in.Sub = is.Path, below(there, s.Path); folder.Contains(is.Path, s.is.Path) {
				in.Sub = below(is.Path, s.is.Path) // the node follows no link in a live folder
			}
			f, has, copied = in, true, copied || err != nil || s.Placed && !path.IsAbs(top) || is.Stays != "" || d.neighbour(is) != ""
		}
	}
	if copied {
		return compose.Folder{}, true
	}
	return f, has
}

// isGiven tells whether the source that a claim names may become its folder. A tenant can make a claim for any path, so
// the record or the files have to name it too.
func (d Decision) isGiven(top string) bool {
	for _, f := range d.Site.Folders.Sources {
		if f.Top == top && top != "" {
			return true
		}
	}
	return (d.Agreed || !path.IsAbs(top)) && slices.ContainsFunc(d.sources, func(s found) bool { return s.Key == top })
}

// entry is zero unless the claim's folder is on this machine.
func (d Decision) entry(claim *v1.PersistentVolumeClaim) folder.Entry {
	for _, e := range d.Entries {
		if e.Namespace == d.Namespace && e.Claim == claim.Name && folder.StatusOf(claim).Peer == d.Site.Local {
			return e
		}
	}
	return folder.Entry{}
}

// isElsewhere tells an absolute path that means another peer's.
func (d Decision) isElsewhere(s found) bool {
	if before := d.Site.Folders.Sources[s.Key]; !path.IsAbs(s.Key) || before.Top != "" || before.Borrowed != "" {
		return false
	}
	if homes := d.Site.Homes.Peers(s.Key, ""); len(homes) > 0 {
		return !slices.Contains(homes, d.Site.Local)
	}
	for peer, file := range d.Site.Paths[s.Key] {
		if peer != d.Site.Local && (s.is.Missing || s.is.Empty && !file.Empty) {
			return true
		}
	}
	return false
}

func (d Decision) whyStays(s found, before compose.Folder) (string, error) {
	if why := cmp.Or(s.Stays, s.is.Stays); why != "" {
		return why, nil
	} else if s.is.HasProjects && !s.Written && before.Top == "" { // else a backup that is up first would own them all
		return "it contains other projects", nil
	}
	if why, has, err := d.whyStaysAround(s, before); has {
		return why, err
	}
	absolute, known := path.IsAbs(s.Key), slices.ContainsFunc(d.Entries, func(e folder.Entry) bool {
		return e.Namespace == d.Namespace && e.Path == s.is.Path
	})
	neighbour := d.neighbour(s.is)
	switch {
	case !absolute || known || d.Agreed || before.Borrowed != "" || s.is.Empty && !s.is.OtherDisk && before.Stays == "":
	case before.Stays != "" && before.Stays != unasked:
		return before.Stays, nil
	case neighbour != "":
	case d.Agrees == nil:
		return unasked, nil
	case !d.Agrees(s.Key):
		return declined, nil
	}
	if neighbour == unasked { // its own pods have it, for the reason that there was
		return cmp.Or(before.Stays, unasked), nil
	} else if neighbour != "" || known {
		return neighbour, nil
	}
	return d.Disk.Unfit(s.is.Path, absolute)
}

// neighbour says who else has the files, and would not see the same ones.
func (d Decision) neighbour(is Facts) string {
	var others []string
	links := ""
	for _, e := range d.Entries {
		switch {
		case e.State != folder.Attached || !folder.Overlap(e.Path, is.Path) || e.File && is.File:
		case e.Namespace == d.Namespace:
			return e.Path + " is a volume of its own: `down` and `up` make one of both"
		default:
			if others = append(others, e.Namespace); !folder.Contains(e.Path, is.Path) {
				links = ", and hard links into their parts fail"
			}
		}
	}
	for i := range d.Pods {
		if pod := &d.Pods[i]; !is.File && folder.Binds(pod, is.Path) {
			others = append(others, pod.Namespace)
		}
	}
	if len(others) == 0 {
		return ""
	} else if others = slices.DeleteFunc(others, func(name string) bool { return name == d.Namespace }); len(others) == 0 {
		return unasked
	}
	slices.Sort(others)
	return fmt.Sprintf("other projects were up with it first%s: `down` this one and %s, and run `up --folders=live` here before them",
		links, strings.Join(slices.Compact(others), ", "))
}
