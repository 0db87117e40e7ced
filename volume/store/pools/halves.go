package pools

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/sys/mountinfo"

	"github.com/rundigitalplatform/rookery/api/folder"
)

// Halves finds the files of withdrawn data. tree has all their names. Unless beginnings is "", its regular files have
// to be written over those of tree. With an error, tree is the part that the pool has.
func (r *Reader) Halves(data Data) (tree, beginnings string, _ error) {
	cover, move, err := r.coverOf(data)
	hidden := filepath.Join(cover, move.Hidden)
	if err != nil || move.Files == folder.InPool {
		return data.Dir, "", err
	} else if info, err := os.Lstat(hidden); err != nil || !info.IsDir() {
		return data.Dir, "", fmt.Errorf("its release was interrupted, and the rest of its files was in %s: put that back", hidden)
	} else if move.Files == folder.InHidden {
		return hidden, "", nil
	}
	return hidden, data.Dir, nil
}

// coverOf looks only on the pool's disk. A copy of the cover elsewhere may be of an earlier batch.
func (r *Reader) coverOf(data Data) (cover string, none folder.Move, _ error) {
	mounts, unread := mountinfo.GetMounts(nil)
	dir, unknown := filepath.Abs(r.Dir)
	dir, err := filepath.EvalSymlinks(filepath.Join(dir, "replicated"))
	if err := cmp.Or(unread, unknown, err); err != nil {
		return "", none, fmt.Errorf("look for the rest of its files: %w", err)
	}
	_, ours := diskOf(dir, mounts)
	for _, path := range formerPlaces(data.Path, dir) {
		path, err := filepath.EvalSymlinks(path)
		if _, its := diskOf(path, mounts); err != nil || its != ours {
			continue
		}
		if move, is := moveIn(path); is && move.Volume == data.Name {
			return path, move, nil
		}
	}
	return "", none, fmt.Errorf("its release was interrupted, and the rest of its files is in the directory that was %s, which "+
		"is not found on this disk: put that back or unmount what is on it, or follow %s in it",
		cmp.Or(data.Path, "its folder"), folder.Notice)
}

// formerPlaces are where a path may be, now that its disk is mounted somewhere above a directory, and the names that
// `up --found=ignore` gives it there.
func formerPlaces(path, dir string) (all []string) {
	names := strings.FieldsFunc(filepath.Clean("/"+path), func(r rune) bool { return r == '/' })
	for dir != "/" {
		dir = filepath.Dir(dir)
		for i := range names {
			place := filepath.Join(dir, filepath.Join(names[i:]...))
			all = append(all, place)
			for _, kept := range glob(filepath.Dir(place), "*.rookery-kept-*") {
				if strings.HasPrefix(kept, place+".rookery-kept-") {
					all = append(all, kept)
				}
			}
		}
	}
	return all
}

// moveIn reads the notice of a cover that root has made.
func moveIn(cover string) (none folder.Move, is bool) {
	path := filepath.Join(cover, folder.Notice)
	if onlyRoots(cover, fs.ModeDir) != nil || onlyRoots(path, 0) != nil {
		return none, false
	}
	notice, err := os.Open(path)
	if err != nil {
		return none, false
	}
	defer notice.Close()
	move, is := folder.ReadMove(notice)
	return move, is && filepath.IsLocal(move.Hidden)
}
