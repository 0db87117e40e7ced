package nas

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// hungAfter is longer than a sleeping disk takes to spin up.
const hungAfter = 15 * time.Second

// watch knows the shares that pods have mounted.
type watch struct {
	probes calls                  // by the key of a use
	probe  func(dir string) error // nil: statfs, which no cache answers

	mu   sync.Mutex
	uses map[string]*use // by mount point
}

type use struct {
	share Share
	user  string
	// key is the same for mounts that hang together. One of a server's former address does not count against a new one.
	key   string
	asked time.Time
	err   error // of the last probe that has returned
}

// Fault is a mounted share that does not work.
type Fault struct{ Share, What, Do string }

func (w *watch) add(dir string, u use) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.uses == nil {
		w.uses = map[string]*use{}
	}
	if old := w.uses[dir]; old == nil || old.key != u.key {
		w.uses[dir] = &u
	}
}

// Forget ends the watch over the mounts below a directory.
func (m *Mounter) Forget(below string) {
	m.watch.mu.Lock()
	defer m.watch.mu.Unlock()
	maps.DeleteFunc(m.watch.uses, func(dir string, _ *use) bool { return strings.HasPrefix(dir, below+"/") })
}

// ask is the probe of one mount.
func (w *watch) ask(dir string, u *use) func() error {
	return func() (err error) {
		if w.probe != nil {
			err = w.probe(dir)
		} else {
			err = statfs(dir)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		u.asked, u.err = time.Now(), err
		return err
	}
}

func statfs(dir string) error {
	var system unix.Statfs_t
	err := unix.Statfs(dir, &system)
	if err == nil && system.Type == unix.NFS_SUPER_MAGIC { // a server answers for a deleted directory while it caches that
		var stat unix.Statx_t
		err = unix.Statx(unix.AT_FDCWD, dir, unix.AT_STATX_FORCE_SYNC, unix.STATX_NLINK, &stat)
		if err == nil && stat.Nlink == 0 {
			return unix.ESTALE
		}
	}
	if errors.Is(err, unix.EACCES) || errors.Is(err, unix.EINTR) { // root may be squashed; a signal says nothing
		return nil
	}
	return err
}

// Check fails if a share is mounted at dir and does not work. It takes no longer than 15 s.
func (m *Mounter) Check(ctx context.Context, dir string) error {
	w := &m.watch
	w.mu.Lock()
	u := w.uses[dir]
	w.mu.Unlock()
	if u == nil {
		return nil
	}
	if device, err := mounted(dir); err != nil {
		return err
	} else if device == "" { // a container would write to this machine's disk
		return fmt.Errorf("somebody has unmounted the share %s: delete the pod", u.share)
	}
	err := w.probes.do(ctx, u.key, hungAfter, w.ask(dir, u))
	if err == nil || ctx.Err() != nil {
		return err
	}
	f := fault(u.share, err)
	return fmt.Errorf("%s: %s", f.What, f.Do)
}

// Faults are the mounted shares that hang or fail, in order. It never waits: it starts the probes whose results a later
// call reports, so it has to be called regularly.
func (m *Mounter) Faults() (all []Fault) {
	w := &m.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	// Each mount has its turn, the one that was asked longest ago first: an old one may be stale while a new one works.
	dirs := slices.SortedFunc(maps.Keys(w.uses), func(a, b string) int { return w.uses[a].asked.Compare(w.uses[b].asked) })
	faults, users := map[string]Fault{}, map[string][]string{}
	for _, dir := range dirs {
		u := w.uses[dir]
		failure := u.err
		if probe, _ := w.probes.start(u.key, w.ask(dir, u)); time.Since(probe.since) >= hungAfter {
			failure = errHung
		}
		if name := u.share.String(); failure != nil {
			faults[name], users[name] = fault(u.share, failure), append(users[name], u.user)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(faults)) {
		f := faults[name]
		f.What += "; it is mounted by " + few(users[name])
		all = append(all, f)
	}
	return all
}

func fault(s Share, err error) Fault {
	f := Fault{Share: s.String(), What: fmt.Sprintf("the share %s does not answer", s),
		Do: checkServer + "; its pods go on when it is back"}
	switch {
	case errors.Is(err, unix.ESTALE), errors.Is(err, unix.ENOENT):
		f.What = fmt.Sprintf("the directory %s has vanished from its server", s)
		f.Do = "check that the NAS has mounted its disk, or put the directory back; if this lasts then, delete its pods"
	case !errors.Is(err, errHung):
		f.What += fmt.Sprintf(" (%v)", err)
	}
	return f
}

func few(pods []string) string {
	slices.Sort(pods)
	if pods = slices.Compact(pods); len(pods) > 3 {
		pods = append(pods[:2], fmt.Sprintf("%d more", len(pods)-2))
	}
	return "pod " + strings.Join(pods, ", ")
}
