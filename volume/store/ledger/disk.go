package ledger

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Disk is a store with its ledger.
type Disk struct {
	Store  volume.Snapshotter
	Ledger *Ledger
	// Replay makes the changes that follow a volume's head in a directory that has that, durably. Only an activation
	// with [lifecycle.Action.Replay] needs it.
	Replay func(ctx context.Context, name, dir string) error
}

// Look is what there is of a volume. A head whose snapshot is gone is none.
func (d Disk) Look(name string) (l lifecycle.Local, err error) {
	l.Entry = d.Ledger.Content().Entries[name]
	all, err := d.Store.Snapshots(name)
	if err != nil {
		return l, err
	}
	for _, s := range all {
		l.Snapshots = append(l.Snapshots, s.ID)
	}
	if _, err = d.Store.Path(name); err != nil && !errors.Is(err, volume.ErrMissing) {
		return l, err
	}
	l.Files = err == nil
	if !slices.Contains(l.Snapshots, l.Head.Snapshot) {
		l.Head.Snapshot = ""
	}
	return l, nil
}

// Do carries out an action on the disk, and returns the heads of its volumes. local is what there was of them when it was
// planned. Kept data gets the time now.
func (d Disk) Do(ctx context.Context, a lifecycle.Action, local []lifecycle.Local, now time.Time) ([]lifecycle.Position, error) {
	var err error
	if movesHeads(a) {
		if err := d.Ledger.Settle(a.Volumes...); err != nil {
			return nil, err
		}
	}
	switch name := a.Volumes[0]; a.Kind {
	case lifecycle.Seed:
		err = d.seed(ctx, a, local[0])
	case lifecycle.Activate:
		err = d.activate(ctx, a, local)
	case lifecycle.Snapshot, lifecycle.Seal:
		err = d.snapshot(ctx, a, local)
	case lifecycle.Retire:
		err = d.retire(ctx, a, local)
	case lifecycle.Salvage:
		err = d.salvage(ctx, a, local, now)
	case lifecycle.Resize:
		if _, err = d.Store.Path(name); err == nil { // else Create would make an empty one
			err = d.Store.Create(ctx, name, a.Sizes[0])
		}
	case lifecycle.Prune:
		for _, id := range a.Snapshots {
			err = errors.Join(err, d.Store.Forget(ctx, name, id))
		}
	case lifecycle.Note:
		if err = d.adoptCopy(a, local[0]); err == nil {
			err = d.Ledger.Note(name, a.About, a.Kept, now)
		}
	case lifecycle.Discard:
		if err = d.Store.Remove(ctx, name); err == nil {
			err = d.Ledger.Forget(name)
		}
	default:
		err = errors.New("it is nothing that is done on a disk")
	}
	heads, entries := make([]lifecycle.Position, len(a.Volumes)), d.Ledger.Content().Entries
	for i, name := range a.Volumes {
		heads[i] = entries[name].Head
	}
	return heads, err
}

// movesHeads tells whether an action may change heads, other than in a round.
func movesHeads(a lifecycle.Action) bool {
	switch a.Kind {
	case lifecycle.Resize, lifecycle.Prune, lifecycle.Note, lifecycle.Discard, lifecycle.Snapshot:
		return false
	}
	return true
}

// Note notes what a volume's data is, and that it is kept; nil: it is not.
func (l *Ledger) Note(name string, about lifecycle.About, kept *lifecycle.Kept, now time.Time) error {
	if kept != nil {
		kept = &lifecycle.Kept{
			Reason: kept.Reason, Life: kept.Life, History: kept.History, InSync: kept.InSync,
			ID: id(cmp.Or(about.Together, name)), Of: name, Since: now,
		}
	}
	return l.each([]string{name}, func(_ int, e *lifecycle.Entry) { e.About, e.Kept = about, kept })
}

// NoteDamage sets [lifecycle.Entry.Damaged] of a volume that has an entry.
func (l *Ledger) NoteDamage(name, files string) error {
	return l.Change(func(c *Content) {
		if e, has := c.Entries[name]; has {
			e.Damaged = files
			c.Entries[name] = e
		}
	})
}

// Forget deletes the entry of a volume.
func (l *Ledger) Forget(name string) error {
	return l.Change(func(c *Content) { delete(c.Entries, name) })
}

// id is a short name for some words, the same on each peer.
func id(words ...string) string {
	sum := sha256.Sum256(fmt.Append(nil, words))
	return hex.EncodeToString(sum[:5])
}

func (d Disk) seed(ctx context.Context, a lifecycle.Action, l lifecycle.Local) error {
	name, from := a.Volumes[0], a.Source
	if !l.Files && len(l.Snapshots) == 0 {
		if err := d.Ledger.each(a.Volumes, func(_ int, e *lifecycle.Entry) { e.Seeded, e.Seed = true, "" }); err != nil {
			return err
		}
	}
	if from.Name == "" || l.Files {
		from = lifecycle.Source{Name: name}
		if err := d.Store.Create(ctx, name, a.Sizes[0]); err != nil {
			return err
		}
	}
	if from.Snapshot == "" {
		taken, err := d.Store.Snapshot(ctx, from.Name)
		if err != nil {
			return err
		}
		from.Snapshot = taken.ID
	}
	if err := d.Store.Clone(ctx, name, from.Name, from.Snapshot); err != nil {
		return err
	}
	return d.Ledger.each(a.Volumes, func(_ int, e *lifecycle.Entry) {
		e.Head, e.Writable, e.Seed = lifecycle.Position{Snapshot: from.Snapshot}, false, from.Snapshot
	})
}

func (d Disk) activate(ctx context.Context, a lifecycle.Action, local []lifecycle.Local) error {
	err := d.Ledger.each(a.Volumes, func(i int, e *lifecycle.Entry) { e.Writable = e.Writable && local[i].Files })
	if err != nil {
		return err
	}
	for i, name := range a.Volumes {
		if l := local[i]; !l.Files || a.Replays(i) { // files may have a part of a replay
			// A store takes its newest snapshot for what the files were last.
			for _, later := range l.Snapshots[slices.Index(l.Snapshots, l.Head.Snapshot)+1:] {
				if err := d.Store.Forget(ctx, name, later); err != nil {
					return err
				}
			}
			if err := d.Store.Restore(ctx, name, l.Head.Snapshot); err != nil {
				return err
			}
		}
		dir, err := d.Store.Path(name)
		if err == nil && a.Replays(i) {
			err = d.Replay(ctx, a.Replay[i], dir)
		}
		if err != nil {
			return err
		}
		if err := d.Store.Create(ctx, name, a.Sizes[i]); err != nil {
			return err
		}
	}
	return d.Ledger.each(a.Volumes, func(i int, e *lifecycle.Entry) {
		e.Head, e.Writable = lifecycle.Position{Epoch: a.Epochs[i], Snapshot: local[i].Head.Snapshot}, true
		e.Seeded, e.Seed = false, ""
	})
}

// Take takes snapshots of the volumes that have files, at one moment, and returns the heads that would follow.
func (d Disk) Take(ctx context.Context, names []string, local []lifecycle.Local) (ids []string, err error) {
	var written []string
	for i, name := range names {
		if ids = append(ids, local[i].Head.Snapshot); local[i].Files {
			written = append(written, name)
		}
	}
	taken := make([]volume.Snapshot, 1)
	switch store, able := d.Store.(volume.GroupSnapshotter); {
	case len(written) == 0:
	case len(written) == 1:
		taken[0], err = d.Store.Snapshot(ctx, written[0])
	case able:
		taken, err = store.SnapshotAll(ctx, written)
	default:
		err = errors.New("the store takes no snapshots of several volumes at one moment")
	}
	if err != nil {
		return nil, err
	}
	for i, name := range written {
		ids[slices.Index(names, name)] = taken[i].ID
	}
	return ids, nil
}

func (d Disk) snapshot(ctx context.Context, a lifecycle.Action, local []lifecycle.Local) error {
	ids, err := d.Take(ctx, a.Volumes, local)
	if err != nil {
		return err
	}
	round, inDefault := lifecycle.Commit{Heads: map[string]lifecycle.Position{}, Lineages: map[string]*lifecycle.Lineage{}}, true
	for i, name := range a.Volumes {
		round.Heads[name] = lifecycle.Position{Epoch: local[i].Head.Epoch, Snapshot: ids[i]}
		round.Lineages[name] = a.Ancestors[name].Extended(ids[i])
		inDefault = inDefault && (local[i].Pool == "" || ids[i] == local[i].Head.Snapshot)
	}
	if names := moved(round, d.Ledger.Content().entry); !movesHeads(a) && inDefault && names != nil {
		if err := d.Ledger.setImplicit(true, names...); err != nil || d.Ledger.advance(round) {
			return err
		}
	}
	return d.Ledger.each(a.Volumes, func(i int, e *lifecycle.Entry) {
		if ids[i] != e.Head.Snapshot {
			e.Lineage = a.Ancestors[a.Volumes[i]].Extended(ids[i])
		}
		if e.Head.Snapshot = ids[i]; a.Kind == lifecycle.Seal {
			e.Head.Epoch, e.Writable = a.Epochs[i], false
		}
	})
}

func (d Disk) retire(ctx context.Context, a lifecycle.Action, local []lifecycle.Local) error {
	ids, err := d.Take(ctx, a.Volumes, local)
	if err != nil {
		return err
	}
	err = d.Ledger.each(a.Volumes, func(i int, e *lifecycle.Entry) {
		if e.Writable || ids[i] != e.Head.Snapshot {
			e.Head, e.Writable = lifecycle.Position{Epoch: a.Epochs[i], Snapshot: ids[i]}, false
		}
	})
	for _, name := range a.Volumes {
		if err == nil {
			err = d.Store.Retire(ctx, name)
		}
	}
	return err
}

// keptPrefix begins the names of diverged data.
const keptPrefix = "kept-"

// keep gives the heads of a salvage names of their own. These follow from all of them, so they are the same on each peer
// that has these heads, and an unchanged snapshot can be in several sets.
func (d Disk) keep(ctx context.Context, a lifecycle.Action, local []lifecycle.Local, now time.Time) error {
	names := make([]string, len(a.Volumes))
	for i, name := range a.Volumes {
		names[i] = name + "/" + local[i].Head.Snapshot
	}
	set := id(names...)
	for i, name := range a.Volumes {
		names[i] = keptPrefix + id(set, name)
	}
	err := d.Ledger.each(names, func(i int, e *lifecycle.Entry) {
		kept := &lifecycle.Kept{Reason: a.Kept.Reason, Life: a.Kept.Life, ID: set, Of: a.Volumes[i], Since: now}
		*e = lifecycle.Entry{Head: lifecycle.Position{Snapshot: local[i].Head.Snapshot}, About: local[i].About, Kept: kept}
	})
	for i, name := range a.Volumes {
		if err == nil {
			err = d.Store.Clone(ctx, names[i], name, local[i].Head.Snapshot)
		}
	}
	return err
}

func (d Disk) salvage(ctx context.Context, a lifecycle.Action, local []lifecycle.Local, now time.Time) (err error) {
	if a.Kept != nil {
		if err := d.keep(ctx, a, local, now); err != nil {
			return err
		}
	}
	// The heads of a group are of one moment, so they go together. What has not diverged stays as a base.
	if err := d.Ledger.each(a.Volumes, func(_ int, e *lifecycle.Entry) { e.Head = lifecycle.Position{} }); err != nil {
		return err
	}
	for i, name := range a.Volumes {
		if a.Diverged[i] {
			err = errors.Join(err, d.Store.Forget(ctx, name, local[i].Head.Snapshot))
		}
	}
	return err
}

// Commit carries out a commit that [lifecycle.Accept] has answered with verdict, which it returns.
func (d Disk) Commit(c lifecycle.Commit, verdict error) error {
	if back := new(lifecycle.SetBack); errors.As(verdict, &back) {
		err := d.Ledger.each(back.Volumes, func(_ int, e *lifecycle.Entry) { e.Head.Epoch = lifecycle.Foreign })
		return errors.Join(verdict, err)
	}
	if verdict != nil {
		return verdict
	}
	if d.Ledger.advance(c) {
		return nil
	}
	return d.Ledger.Change(func(content *Content) {
		for name, head := range c.Heads {
			e := content.Entries[name]
			if head != e.Head { // else nothing is written
				e.Lineage = c.Lineages[name]
			}
			e.Head, e.Writable = head, false
			content.Entries[name] = e
			content.unmark(name) // what one that stays has received beyond its head is not of this moment
		}
	})
}

// Trim deletes the snapshots of a copy but its head and some others.
func (d Disk) Trim(ctx context.Context, name string, but ...string) error {
	l, err := d.Look(name)
	if err != nil || l.Files {
		return err
	}
	for _, id := range l.Snapshots {
		if id != l.Head.Snapshot && !slices.Contains(but, id) {
			err = errors.Join(err, d.Store.Forget(ctx, name, id))
		}
	}
	return err
}
