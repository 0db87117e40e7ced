package binds

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/docker/go-units"
	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/longpath"
)

// HardLinks are the files that several directories share. Each volume is a file system, and gets its own copy of them.
type HardLinks struct {
	Dirs  []string // sorted
	Files int
	Bytes int64 // that the further copies take
}

// String says what splitting them costs, and how to avoid that.
func (l HardLinks) String() string {
	return fmt.Sprintf("%s share hard-linked files (%d). As separate volumes they take %s more, and `ln` between them fails. "+
		"To keep the links, mount one directory that has them all", strings.Join(l.Dirs, " and "), l.Files,
		units.BytesSize(float64(l.Bytes)))
}

// linked is why a directory stays whose hard links would be split.
const linked = "it has hard links into another folder; " + unasked

// keepHardLinks has new folders stay that share files with other directories, unless the user accepts the split.
func (d Decision) keepHardLinks(decided map[string]compose.Folder) error {
	copied, staying := d.directories(decided)
	links, err := d.Disk.HardLinks(copied, staying)
	if err != nil || links.Files == 0 {
		return err
	}
	split := func(f compose.Folder) bool { return f.Top != "" && slices.Contains(links.Dirs, f.Path) }
	hasVolume := func(f compose.Folder) bool { return split(f) && d.hasClaim(f.Top) }
	if d.Agreed || slices.ContainsFunc(slices.Collect(maps.Values(decided)), hasVolume) || d.Splits != nil && d.Splits(links) {
		d.Warn(links.String())
		return nil
	}
	d.Warn(links.String() + ". They stay as they are, and are not replicated; `down` and `up --folders=live` split them")
	for key, f := range decided {
		if split(f) {
			decided[key] = compose.Folder{Path: path.Join(f.Path, f.Sub), File: d.isFile(key), Stays: linked}
		}
	}
	return nil
}

// directories returns the outermost ones that are about to be copied into volumes, and those that stay.
func (d Decision) directories(decided map[string]compose.Folder) (copied, staying []string) {
	for key, f := range decided {
		attached := func(e folder.Entry) bool { return e.State == folder.Attached && folder.Overlap(e.Path, f.Path) }
		switch {
		case f.File || slices.ContainsFunc(d.Entries, attached):
		case f.Top == key:
			copied = append(copied, f.Path)
		case f.Stays != "" && !ofSystem(f.Path):
			staying = append(staying, f.Path)
		}
	}
	return outermost(copied), slices.DeleteFunc(outermost(staying), func(dir string) bool {
		return slices.ContainsFunc(copied, func(other string) bool { return folder.Overlap(dir, other) })
	})
}

func outermost(dirs []string) (outer []string) {
	for _, dir := range slices.Sorted(slices.Values(dirs)) {
		if !slices.ContainsFunc(outer, func(above string) bool { return folder.Contains(above, dir) }) {
			outer = append(outer, dir)
		}
	}
	return outer
}

func (d Decision) hasClaim(source string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(d.Site.Claims)), func(claim *v1.PersistentVolumeClaim) bool {
		return d.IsOriginal(claim) && claim.Annotations[alias.SourceAnnotation] == source
	})
}

func (d Decision) isFile(key string) bool {
	return slices.ContainsFunc(d.sources, func(s found) bool { return s.Key == key && s.is.File })
}

// HardLinks implements [Disk]. A directory that stays is read only if a copied one has links that lead out of them all.
func (m *Machine) HardLinks(copied, staying []string) (HardLinks, error) {
	if len(copied) == 0 || len(copied)+len(staying) < 2 {
		return HardLinks{}, nil
	}
	files := linkedFiles{}
	for _, dir := range copied {
		if err := files.add(dir, true); err != nil {
			return HardLinks{}, err
		}
	}
	for _, dir := range staying {
		if !files.mayBeIn(dir) {
			continue
		}
		if err := files.add(dir, false); err != nil {
			return HardLinks{}, err
		}
	}
	return files.shared(), nil
}

type inode struct{ device, number uint64 }

// linkedFiles are those with several names.
type linkedFiles map[inode]*linkedFile

type linkedFile struct {
	dirs   []string // that have a name of it
	unseen int      // names
	bytes  int64
}

// add notes the names that a directory has on its own file system. Without all, only those of known files count.
func (files linkedFiles) add(dir string, all bool) error {
	var top unix.Stat_t
	if err := unix.Lstat(dir, &top); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return longpath.Walk(dir, func(name string, entry longpath.Entry, err error) error {
		var stat unix.Stat_t
		switch err := cmp.Or(err, unix.Lstat(entry.Short, &stat)); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return fmt.Errorf("look for hard links in %s: %w", name, err)
		case entry.IsDir() && stat.Dev != top.Dev:
			return fs.SkipDir
		case entry.Type().IsRegular() && stat.Nlink > 1:
			files.note(dir, &stat, all)
		}
		return nil
	})
}

func (files linkedFiles) note(dir string, stat *unix.Stat_t, create bool) {
	id := inode{stat.Dev, stat.Ino}
	if files[id] == nil && create {
		files[id] = &linkedFile{unseen: int(stat.Nlink), bytes: stat.Blocks * 512}
	}
	if f := files[id]; f != nil {
		if f.unseen--; !slices.Contains(f.dirs, dir) {
			f.dirs = append(f.dirs, dir)
		}
	}
}

// mayBeIn tells whether a name that was not seen can be in a directory.
func (files linkedFiles) mayBeIn(dir string) bool {
	var top unix.Stat_t
	if unix.Lstat(dir, &top) != nil { // its pod says why it cannot be mounted
		return false
	}
	for id, f := range files {
		if f.unseen > 0 && id.device == top.Dev {
			return true
		}
	}
	return false
}

func (files linkedFiles) shared() (l HardLinks) {
	dirs := map[string]bool{}
	for _, f := range files {
		if len(f.dirs) < 2 {
			continue
		}
		l.Files, l.Bytes = l.Files+1, l.Bytes+f.bytes*int64(len(f.dirs)-1)
		for _, dir := range f.dirs {
			dirs[dir] = true
		}
	}
	l.Dirs = slices.Sorted(maps.Keys(dirs))
	return l
}
