package fence

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// Folder is a live folder whose volume is mounted directly, so that programs of the machine write to it without the
// daemon. The guard pauses them together with the pods.
type Folder struct {
	RunDir, Name string // of its anchor
	Claim        string // as NAMESPACE/NAME
	// Fenced says that it needs the lease. One that no longer does stays in an order until its volume is confirmed.
	Fenced bool
	// Outdated says that its volume has failed over. It stays paused until the daemon has taken its mounts away.
	Outdated bool `json:",omitempty"`
}

// folders are those for the next order. What a peer knows after a lapse may be out of date, so none is left out then
// unless it is no longer mounted.
func (l *Lease) folders() (all []Folder) {
	if l.cfg.Folders == nil {
		return nil
	}
	mounted, known := l.cfg.Folders()
	if !known {
		mounted = l.order.Folders
	}
	for _, f := range mounted {
		ordered := slices.ContainsFunc(l.order.Folders, func(o Folder) bool { return o.Name == f.Name })
		if f.Outdated = ordered && l.outdated[f.Name]; f.Fenced || f.Outdated || ordered && l.lapsed() {
			all = append(all, f)
		}
	}
	return all
}

// findOutdated asks which folders have failed over while the order had lapsed. It comes before the order is extended.
func (l *Lease) findOutdated(ctx context.Context) error {
	outdated := map[string]bool{}
	for _, f := range l.order.Folders {
		if l.cfg.OwnsFolder == nil || !l.lapsed() && !f.Outdated {
			continue
		}
		owns, err := l.cfg.OwnsFolder(ctx, f)
		if err != nil {
			return fmt.Errorf("confirm that the volume of claim %s is still this peer's: %w", f.Claim, err)
		}
		outdated[f.Name] = !owns
	}
	l.outdated = outdated
	return nil
}

// outdatedIn names the outdated folders of an order.
func outdatedIn(o Order) map[string]bool {
	outdated := map[string]bool{}
	for _, f := range o.Folders {
		outdated[f.Name] = f.Outdated
	}
	return outdated
}

// PausedFolders are those that take no writes at an Uptime. isolated is the Until of the last order under which the daemon
// has paused the pods early. During a planned restart no copy counts as in sync, so no failover can lose a write.
func (o Order) PausedFolders(isolated, now time.Duration) []Folder {
	cut := !o.Restart && (now >= o.Until || isolated == o.Until)
	return slices.DeleteFunc(slices.Clone(o.Folders), func(f Folder) bool { return !cut && !f.Outdated })
}

// Isolated tells whether the pods are paused because no other peer is heard. The lease may still be held.
func (l *Lease) Isolated() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.pause.isolated
}

// Isolator is a [Machine] whose guard pauses folders.
type Isolator interface {
	// Isolate has the guard pause them before the order that ends at until does. A renewal ends that.
	Isolate(until time.Duration) error
}
