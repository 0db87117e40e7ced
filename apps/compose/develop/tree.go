package develop

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/fsnotify/fsnotify"

	"github.com/rundigitalplatform/rookery/api/folder"
)

// A batch ends after a pause of quiet, as in Docker Compose, so that a checkout is one. If files never rest, it ends
// after about longest.
const (
	quiet   = 500 * time.Millisecond
	longest = 5 * time.Second
)

// change is a file that sets a rule off.
type change struct {
	rule *rule
	file string
}

// tree finds the changes below the paths of rules, which need not exist yet. One goroutine uses it at a time.
type tree struct {
	rules   []*rule
	warn    func(string)
	inotify *fsnotify.Watcher
	changed map[change]bool
	noted   int // counts changes, also repeated ones
}

// watchAll watches each directory that a rule needs. The files of the rules for which all is true count as changed.
func (t *tree) watchAll(all func(*rule) bool) error {
	for _, r := range t.rules {
		above := filepath.Dir(r.Path) // which tells when the path comes or is replaced
		for above != "/" && !isDir(above) {
			above = filepath.Dir(above)
		}
		err := t.watch(above)
		if err == nil {
			err = t.walk(r.Path, func(file string) {
				if all(r) {
					t.noteFor(r, file)
				}
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func (t *tree) watch(dir string) error {
	switch err := t.inotify.Add(dir); {
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("watch %s: there are too many directories: name the large ones under `ignore`, "+
			"or raise the sysctl fs.inotify.max_user_watches", dir)
	case errors.Is(err, fs.ErrPermission):
		t.warn(fmt.Sprintf("%s cannot be read by this user, and is not watched", dir))
	case err != nil && !isGone(err):
		return fmt.Errorf("watch %s: %w", dir, err)
	}
	return nil
}

func isGone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) }

// walk visits a file and what is below it. It watches a directory before it reads it, so that no file is missed.
func (t *tree) walk(root string, visit func(file string)) error {
	return filepath.WalkDir(root, func(file string, entry fs.DirEntry, err error) error {
		switch {
		case isGone(err) || errors.Is(err, fs.ErrPermission): // watch has warned of the latter
			return nil
		case err != nil:
			return err
		}
		if visit(file); !entry.IsDir() {
			return nil
		}
		if !slices.ContainsFunc(t.rules, func(r *rule) bool { return r.needs(file) }) {
			return fs.SkipDir
		}
		return t.watch(file)
	})
}

func (t *tree) note(file string) {
	for _, r := range t.rules {
		t.noteFor(r, file)
	}
}

func (t *tree) noteFor(r *rule, file string) {
	if r.matches(file) {
		t.changed[change{r, file}] = true
		t.noted++
	}
}

func (t *tree) handle(event fsnotify.Event) error {
	file := filepath.Clean(event.Name)
	switch {
	case event.Has(fsnotify.Create):
		return t.walk(file, t.note)
	case event.Has(fsnotify.Rename): // the watches below it would go on under their old names
		for _, dir := range t.inotify.WatchList() {
			if folder.Contains(file, dir) {
				_ = t.inotify.Remove(dir) // it fails only if the watch has ended already
			}
		}
	case !event.Has(fsnotify.Remove) && isDir(file): // its times or mode
		return nil
	}
	t.note(file)
	return nil
}

// run sends batches of changes until ctx ends. It goes on collecting while nobody receives, and hands over each map.
func (t *tree) run(ctx context.Context, batches chan<- map[change]bool) error {
	var ready chan<- map[change]bool // nil until the batch has ended
	pause, began := time.NewTimer(0), time.Now()
	defer pause.Stop()
	for {
		var err error
		had, noted := len(t.changed), t.noted
		select {
		case <-ctx.Done():
			return nil
		case <-pause.C:
			if had > 0 {
				ready = batches
			}
		case ready <- t.changed:
			ready, t.changed = nil, map[change]bool{}
		case event := <-t.inotify.Events:
			err = t.handle(event)
		case err = <-t.inotify.Errors:
			if errors.Is(err, fsnotify.ErrEventOverflow) {
				t.warn("too many files have changed at once: all count as changed, and deletions may be missed")
				err = t.watchAll(func(*rule) bool { return true })
			}
		}
		if err != nil {
			return err
		}
		if had == 0 {
			began = time.Now()
		}
		if t.noted > noted && time.Since(began) < longest {
			ready = nil
			pause.Reset(quiet)
		}
	}
}
