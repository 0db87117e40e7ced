package found

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
	"github.com/rundigitalplatform/rookery/internal/durable"
)

// Place is the source of a bind mount that may become a live folder, and is none of this peer yet.
type Place struct {
	Path        string // without symlinks
	File, Empty bool
	// Cover: it is left from a live folder, and lacks that one's files. CoverOf is the claim that its notice names, as
	// NAMESPACE/NAME; "": that cannot be read.
	Cover   bool
	CoverOf string
}

// Places returns those of a project's sources, by their keys. entries are this peer's folders. Of a path that is
// missing, data says whether it was a file. It is an error if a source lies in a cover that is no source itself.
func Places(disk binds.Disk, sources []binds.Source, entries []folder.Entry, data []folder.Found) (map[string]Place, error) {
	all := map[string]Place{}
	for _, s := range sources {
		path := binds.Followed(s.Path)
		known := func(e folder.Entry) bool {
			return e.Path == path || e.State == folder.Attached && folder.Contains(e.Path, path)
		}
		inner := func(other binds.Source) bool {
			return other.Path != s.Path && folder.Contains(other.Path, s.Path) && isCover(other.Path)
		}
		if slices.ContainsFunc(entries, known) || slices.ContainsFunc(sources, inner) {
			continue
		}
		switch p, can, err := placeOf(disk, s, data); {
		case err != nil:
			return nil, fmt.Errorf("%s: %w", s.Path, err)
		case can:
			all[s.Key] = p
		}
	}
	return outermost(all), nil
}

func placeOf(disk binds.Disk, s binds.Source, data []folder.Found) (_ Place, can bool, _ error) {
	for dir := filepath.Dir(binds.Followed(s.Path)); dir != "/"; dir = filepath.Dir(dir) {
		if isCover(dir) {
			return Place{}, false, fmt.Errorf("it is in %s, which is left from a live folder that this peer no longer has, "+
				"and lacks its files: first run `up` for the project that mounts that", dir)
		}
	}
	is, err := disk.Look(s.Path)
	if errors.Is(err, binds.ErrCovered) {
		return Place{Path: is.Path, Empty: true, Cover: true, CoverOf: claimIn(is.Path)}, true, nil
	}
	wasFile := func(f folder.Found) bool { return f.File && (f.Path == is.Path || filepath.Clean(f.Source) == s.Key) }
	p := Place{Path: is.Path, File: is.File || is.Missing && slices.ContainsFunc(data, wasFile), Empty: is.Empty}
	return p, err == nil && s.Stays == "" && is.Stays == "", err
}

// outermost leaves out the places that will be parts of another one. A cover cannot be.
func outermost(all map[string]Place) map[string]Place {
	outer := map[string]Place{}
	for key, p := range all {
		outer[key] = p
		for otherKey, other := range all {
			if folder.Contains(other.Path, p.Path) && (other.Path != p.Path && !p.Cover || other.Path == p.Path && otherKey < key) {
				delete(outer, key)
			}
		}
	}
	return outer
}

func isCover(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, folder.Notice))
	return err == nil
}

var claimInNotice = regexp.MustCompile(`\bclaim ([a-z0-9-]+/[a-z0-9-]+)`)

// claimIn reads a cover's notice, which a seal may hide.
func claimIn(cover string) string {
	notice := filepath.Join(cover, folder.Notice)
	if info, err := os.Lstat(notice); err != nil || !info.Mode().IsRegular() || info.Size() > 1<<16 {
		return ""
	}
	text, _ := os.ReadFile(notice) // without it, the path and the project's name still find the data
	if match := claimInNotice.FindSubmatch(text); match != nil {
		return string(match[1])
	}
	return ""
}

func (p Place) hasFiles() bool { return p.Path != "" && !p.Empty }

// SetAside renames a cover, with its hidden files, and returns its new path. After an interrupted move, nothing else has them.
func (p Place) SetAside() (string, error) {
	aside := p.Path + ".rookery-kept-" + time.Now().Format("20060102-150405")
	if _, err := os.Lstat(aside); !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("rename %s: %s is taken: try again", p.Path, aside)
	}
	if err := durable.Rename(p.Path, aside); err != nil {
		return "", fmt.Errorf("%w: `umount` it if need be, and try again", err)
	}
	return aside, nil
}
