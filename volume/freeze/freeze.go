// Package freeze freezes the pods that use a volume while a snapshot of it is taken. Those that are frozen are in a
// file: they are thawed when the daemon starts again, if it ended meanwhile.
package freeze

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"

	"github.com/google/renameio/v2"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/runtime/podman"
	"github.com/rundigitalplatform/rookery/volume"
)

// Config is what [Pods] need.
type Config struct {
	File    string // names what is frozen; its directory exists
	Volumes corelisters.PersistentVolumeLister
	// Sandboxes are those of this machine's pods that use a claim.
	Sandboxes func(namespace, claim string) (all []*runtime.Sandbox, starting bool)
	Freezer   func(*runtime.Sandbox) (podman.Freezer, error)
	// Paused tells whether fencing has frozen a pod too, so that it must not be thawed. nil: never.
	Paused func(podman.Freezer) bool
}

// Pods freezes and thaws the pods of this machine. Its methods may be called concurrently.
type Pods struct {
	cfg Config

	mu     sync.Mutex
	frozen map[podman.Freezer]int // how many want it frozen
}

// Open thaws what an earlier daemon has left frozen.
func Open(cfg Config) (*Pods, error) {
	f := &Pods{cfg: cfg, frozen: map[podman.Freezer]int{}}
	if err := f.thawLeft(); err != nil {
		return nil, err
	}
	return f, nil
}

// Freeze implements the Freeze of plain.Config and btrfs.Config. A pod that does not run yet writes nothing and is
// no obstacle; if it begins to run before thaw, thaw says so.
func (f *Pods) Freeze(ctx context.Context, name string) (thaw func() error, any bool, err error) {
	running, err := f.running(name)
	if err != nil {
		return nil, false, err
	}
	var all []podman.Freezer
	for _, s := range running {
		one, err := f.cfg.Freezer(s)
		if err != nil {
			return nil, false, err
		}
		all = append(all, one)
	}
	if err := f.note(all, 1); err != nil {
		return nil, false, errors.Join(err, f.note(all, -1))
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var locks []*os.File
	release := func() error {
		for _, lock := range locks {
			lock.Close()
		}
		return f.note(all, -1)
	}
	for _, one := range all {
		lock, err := os.Open(string(one))
		if err == nil { // fencing does not thaw a freezer that is locked
			locks, err = append(locks, lock), unix.Flock(int(lock.Fd()), unix.LOCK_SH)
		}
		if err == nil {
			err = one.Hold(ctx)
		}
		if err != nil {
			return nil, false, errors.Join(err, release())
		}
	}
	return func() error { return errors.Join(release(), f.noneBut(name, running)) }, len(all) > 0, nil
}

// noneBut is an error if a sandbox other than the known ones runs with a volume.
func (f *Pods) noneBut(name string, known map[string]*runtime.Sandbox) error {
	now, err := f.running(name)
	for id, s := range now {
		if was := known[id]; was == nil || was.PID != s.PID {
			return fmt.Errorf("pod %s has begun to use volume %s meanwhile: the next snapshot will freeze it", s.Name, name)
		}
	}
	return err
}

// running are the running sandboxes of the pods that use a volume, by ID.
func (f *Pods) running(name string) (map[string]*runtime.Sandbox, error) {
	pvs, err := f.cfg.Volumes.List(labels.Everything())
	if err != nil {
		return nil, err
	}
	all := map[string]*runtime.Sandbox{}
	for _, pv := range pvs {
		ref := pv.Spec.ClaimRef
		if volume.Name(pv) != name || ref == nil {
			continue
		}
		sandboxes, _ := f.cfg.Sandboxes(ref.Namespace, ref.Name)
		for _, s := range sandboxes {
			if s.Running {
				all[s.ID] = s
			}
		}
	}
	return all, nil
}

// note counts who wants pods to be frozen, and thaws those that nobody does. The file is written only when the set
// of pods changes: a pod with several volumes would be frozen for that time.
func (f *Pods) note(all []podman.Freezer, more int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	var errs []error
	before := len(f.frozen)
	for _, one := range all {
		if f.frozen[one] += more; f.frozen[one] == 0 {
			delete(f.frozen, one)
			errs = append(errs, f.thaw(one))
		}
	}
	switch len(f.frozen) {
	case before:
		return nil
	case 0:
		return errors.Join(append(errs, os.RemoveAll(f.cfg.File))...)
	}
	data, err := json.Marshal(f.frozen)
	if err == nil {
		err = renameio.WriteFile(f.cfg.File, data, 0o600)
	}
	return errors.Join(append(errs, err)...)
}

func (f *Pods) thaw(one podman.Freezer) error {
	if f.cfg.Paused != nil && f.cfg.Paused(one) {
		return nil
	}
	return one.Thaw()
}

// thawLeft lets go on what a daemon has left frozen.
func (f *Pods) thawLeft() error {
	data, err := os.ReadFile(f.cfg.File)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var left map[podman.Freezer]int
	if err == nil {
		err = json.Unmarshal(data, &left)
	}
	for one := range left {
		err = errors.Join(err, f.thaw(one))
	}
	if err != nil {
		return fmt.Errorf("let pods go on that stood still: %w", err)
	}
	return os.Remove(f.cfg.File)
}
