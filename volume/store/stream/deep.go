package stream

import (
	"strconv"
	"strings"
)

// A tree may be deeper than a path can say (PATH_MAX), and than fits into a command. So a stream moves a deep
// directory to the top for as long as its commands are about what is in it, and then back. Receivers need not know.

const (
	maxPath = 4000 // bytes of a path in a command, without the name of a directory that was moved up
	// stride is how many bytes a move takes off a path at most.
	stride = maxPath / 2
)

// reach returns a path of less than PATH_MAX that leads where the given one does, until reach is called again.
func (w *writer) reach(path string) (string, error) {
	level := 0
	for ; len(path) > maxPath; level++ {
		cut := strings.LastIndexByte(path[:stride], '/') // there is one: names have 255 bytes at most
		dir := path[:cut]
		if path = path[cut+1:]; level < len(w.raised) && w.raised[level] == dir {
			continue
		}
		if err := w.lower(level); err != nil {
			return "", err
		}
		if err := w.rename(w.below(level, dir), w.raisedName(level)); err != nil {
			return "", err
		}
		w.raised = append(w.raised, dir)
	}
	return w.below(level, path), w.lower(level)
}

// lower moves directories back until so many are left at the top.
func (w *writer) lower(left int) error {
	for len(w.raised) > left {
		last := len(w.raised) - 1
		if err := w.rename(w.raisedName(last), w.below(last, w.raised[last])); err != nil {
			return err
		}
		w.raised = w.raised[:last]
	}
	return nil
}

// below is a path in the last of so many raised directories.
func (w *writer) below(raised int, path string) string {
	if raised == 0 {
		return path
	}
	return w.raisedName(raised-1) + "/" + path
}

func (w *writer) raisedName(level int) string { return w.spare + "-" + strconv.Itoa(level) }

func (w *writer) rename(from, to string) error {
	return w.emit(cmdRename, attr{attrPath, from}, attr{attrPathTo, to})
}

// link writes another name for a file. Two deep paths cannot be reached at once, so it goes by the spare name.
func (w *writer) link(from, to string) error {
	deep := len(from) > maxPath || len(to) > maxPath
	from, err := w.reach(from)
	if err != nil {
		return err
	}
	if !deep {
		return w.emit(cmdLink, attr{attrPath, to}, attr{attrPathLink, from})
	}
	if err := w.emit(cmdLink, attr{attrPath, w.spare}, attr{attrPathLink, from}); err != nil {
		return err
	}
	return w.place(to)
}

// place moves what has the spare name to a path.
func (w *writer) place(path string) error {
	path, err := w.reach(path)
	if err != nil {
		return err
	}
	return w.rename(w.spare, path)
}
