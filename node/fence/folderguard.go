package fence

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/bindmount"
)

const (
	isolatedFile, pausedFile = "isolated.json", "paused.json"
	// readOnlyAfter is the time in which programs that keep opening files get to their next open, and wait there
	// unharmed. After it the folder is read-only, since nothing can make a rename or a deletion wait.
	readOnlyAfter = time.Second
)

// FolderPause is what the guard has paused. The zero value is nothing.
type FolderPause struct {
	Folders  []Folder
	Programs string `json:",omitempty"` // the frozen ones, for people
	Failure  string `json:",omitempty"` // why the pause, or its end, is not complete
}

// FolderPause reads the guard's record, which is written before anything is paused.
func (s System) FolderPause() (p FolderPause, err error) {
	err = unlessGone(s.load(pausedFile, &p))
	return p, err
}

// Isolate implements Isolator.
func (s System) Isolate(until time.Duration) error { return s.store(isolatedFile, until) }

// folderGuard is the part of the guard that pauses folders. It runs beside [Watch], so it never delays the pods' pause.
type folderGuard struct {
	System
	pause  bindmount.Pause
	record FolderPause   // as it is stored
	wanted []Folder      // at the last step
	began  time.Duration // when the pause did, as Uptime
	next   time.Duration // when the step is repeated
}

// newFolderGuard takes over what an earlier guard has paused.
func newFolderGuard(s System) (g *folderGuard, err error) {
	g = &folderGuard{System: s}
	g.pause.Group = fmt.Sprintf("rookery-paused-%.4x", sha256.Sum256([]byte(s.Dir)))
	g.record, err = s.FolderPause()
	return g, err
}

// run follows the order until ctx ends, and then once more.
func (g *folderGuard) run(ctx context.Context, log *slog.Logger) {
	patience := readAgain
	changed, stop, err := changesIn(g.Dir)
	if err != nil {
		log.Warn("the order is polled", "err", err)
		patience = every / 8
	} else {
		defer stop()
	}
	for last := false; ; {
		was := g.record
		wake, err := g.follow()
		if err != nil {
			log.Error("pause live folders", "err", err)
		}
		if !reflect.DeepEqual(was, g.record) {
			log.Warn("the pause of live folders has changed", "paused", len(g.wanted), "frozen", g.record.Programs,
				"failure", g.record.Failure)
		}
		if last {
			return
		}
		timer := time.NewTimer(min(wake-g.Uptime(), patience))
		select {
		case <-ctx.Done():
			last = true
		case <-changed:
		case <-timer.C:
		}
	}
}

// follow takes a step if one is due, and returns the Uptime of the next.
func (g *folderGuard) follow() (wake time.Duration, err error) {
	now := g.Uptime() // before the order is read, or a stall in between would pass for its end
	var isolated time.Duration
	o, err := g.Order()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return now + every, err
	}
	err = unlessGone(g.load(isolatedFile, &isolated))
	wanted := o.PausedFolders(isolated, now)
	if len(g.wanted) == 0 {
		g.began = now
	}
	if !slices.Equal(wanted, g.wanted) || len(g.record.Folders) > 0 && now >= g.next {
		g.wanted = wanted
		err = errors.Join(err, g.step(now-g.began >= readOnlyAfter))
		if g.next = now + nextStep(now-g.began); len(wanted) == 0 { // only a failure is repeated
			g.next = now + every
		}
	}
	if wake = now + readAgain; now < o.Until {
		wake = o.Until
	}
	if len(g.record.Folders) > 0 {
		wake = min(wake, g.next)
	}
	return wake, err
}

// nextStep is the delay after a step in a pause of some age. A step looks at all processes, and soon finds nothing new.
func nextStep(age time.Duration) time.Duration {
	if age < readOnlyAfter {
		return min(age+2*stopAgain, readOnlyAfter-age)
	}
	return min(age, readAgain)
}

// step pauses the wanted folders, and resumes the others of the record. A failure of that goes into the record.
func (g *folderGuard) step(readOnly bool) error {
	all := slices.Clone(g.wanted)
	for _, f := range g.record.Folders {
		if !slices.ContainsFunc(g.wanted, func(w Folder) bool { return w.Name == f.Name }) {
			all = append(all, f)
		}
	}
	var targets []bindmount.Target
	var ended []*bindmount.Anchor
	for i, f := range all {
		switch a, err := bindmount.Find(f.RunDir, f.Name); {
		case err != nil:
			return errors.Join(err, g.save(FolderPause{all, g.record.Programs, err.Error()}))
		case a == nil:
		case i < len(g.wanted):
			targets = append(targets, bindmount.Target{Anchor: a, ReadOnly: readOnly, Outdated: f.Outdated})
		default:
			ended = append(ended, a)
		}
	}
	unsaved := g.save(FolderPause{all, g.record.Programs, g.record.Failure})
	frozen, err := g.pause.Set(targets, ended)
	record := FolderPause{Folders: g.wanted, Programs: frozen.Names()}
	if err != nil { // so it is repeated
		record.Folders, record.Failure = all, err.Error()
	}
	return errors.Join(unsaved, g.save(record))
}

// save does not make the directory again once it has been removed.
func (g *folderGuard) save(p FolderPause) error {
	if len(p.Folders) == 0 {
		g.record = FolderPause{}
		return unlessGone(os.Remove(filepath.Join(g.Dir, pausedFile)))
	}
	if reflect.DeepEqual(p, g.record) {
		return nil
	}
	g.record = p
	return unlessGone(g.store(pausedFile, p))
}

// resumeFolders ends the pause of all folders, also if the guard is dead. The order must name none.
func (s System) resumeFolders() error {
	g, err := newFolderGuard(s)
	if err != nil || len(g.record.Folders) == 0 {
		return err
	}
	// A guard that lives does the same just now, and either may find a control group half removed.
	for range 10 {
		if err = g.step(false); g.record.Failure == "" {
			return err
		}
		time.Sleep(stopAgain)
	}
	return fmt.Errorf("resume the programs that write to live folders: %s", g.record.Failure)
}

// changesIn signals when a file of a directory is replaced or removed, until stop is called.
func changesIn(dir string) (changed <-chan struct{}, stop func() error, err error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, nil, fmt.Errorf("watch %s: %w", dir, err)
	}
	events := os.NewFile(uintptr(fd), "inotify")
	if _, err := unix.InotifyAddWatch(fd, dir, unix.IN_MOVED_TO|unix.IN_DELETE); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("watch %s: %w", dir, err), events.Close())
	}
	signal := make(chan struct{}, 1)
	go func() {
		for buffer := make([]byte, 1024); ; {
			if _, err := events.Read(buffer); err != nil { // it is closed
				return
			}
			select {
			case signal <- struct{}{}:
			default:
			}
		}
	}()
	return signal, events.Close, nil
}
