package ledger

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// aside is an entry of the file in which versions without a ledger note what they keep for the user.
type aside struct {
	Volume, Snapshot string
	At               time.Time
}

// Adopt brings the ledger into line with a store that has just been opened. A version without a ledger may have had it,
// or it may be another disk. asideFile is where such a version has noted what it keeps; it is gone afterwards.
func (d Disk) Adopt(ctx context.Context, asideFile string) error {
	if err := d.adoptAside(ctx, asideFile); err != nil {
		return fmt.Errorf("take over what %s keeps: %w", asideFile, err)
	}
	names, err := d.Store.List()
	if err != nil {
		return err
	}
	found := map[string]lifecycle.Local{}
	for _, name := range names {
		if found[name], err = d.Look(name); err != nil {
			return err
		}
	}
	return d.Ledger.Change(func(c *Content) {
		for name, l := range found {
			if e := rolledForward(c.Entries[name], c.counting(name, found)); c.Implicit[name] && e != c.Entries[name] {
				c.Entries[name] = e
			} else if e := adopted(c.Entries[name], l, c.Adopted); e != (lifecycle.Entry{}) {
				c.Entries[name] = e
			}
		}
		c.Adopted = true
	})
}

// adopted is the entry for what there is of a volume. kept: the ledger has been kept for this store.
func adopted(e lifecycle.Entry, l lifecycle.Local, kept bool) lifecycle.Entry {
	newest := ""
	if len(l.Snapshots) > 0 {
		newest = l.Snapshots[len(l.Snapshots)-1]
	}
	switch missing := e.Head.Snapshot != l.Head.Snapshot; {
	case missing && newest < e.Head.Snapshot && l.Files: // it is older than what was here
		e.Head, e.Writable = lifecycle.Position{Epoch: lifecycle.Foreign}, false
	case missing && newest < e.Head.Snapshot:
	case missing && l.Files:
		e.Head, e.Writable = lifecycle.Position{}, false
	case missing || !kept && !l.Files && e.Head.Snapshot == "":
		e.Head, e.Writable = lifecycle.Position{Snapshot: newest}, false
	}
	return e
}

// adoptCopy gives a head to a copy that has come with another cluster's pool, before it is noted as kept. No volume could
// go on from it otherwise.
func (d Disk) adoptCopy(note lifecycle.Action, l lifecycle.Local) error {
	if note.Kept == nil || note.Kept.Reason != lifecycle.Orphaned || l.Entry != (lifecycle.Entry{}) || l.Files {
		return nil
	}
	return d.Ledger.each(note.Volumes, func(_ int, e *lifecycle.Entry) { *e = adopted(*e, l, false) })
}

func (d Disk) adoptAside(ctx context.Context, file string) error {
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var all []aside
	if err == nil {
		err = json.Unmarshal(data, &all)
	}
	if err != nil {
		return err
	}
	for _, a := range all {
		if err := d.adoptOne(ctx, a); err != nil && !errors.Is(err, volume.ErrNoSnapshot) { // else a person has deleted it
			return err
		}
	}
	return os.Remove(file)
}

// adoptOne keeps a snapshot for as long as it was promised: until a person deletes it.
func (d Disk) adoptOne(ctx context.Context, a aside) error {
	name, kept := a.Volume, &lifecycle.Kept{Reason: lifecycle.Retained, ID: id(a.Volume), Since: a.At, Life: -1}
	about := lifecycle.About{Frozen: true, Retain: true}
	if !strings.HasPrefix(a.Volume, volume.ContentPrefix) {
		kept.Reason, kept.ID, kept.Of = lifecycle.Diverged, id(a.Volume, a.Snapshot), a.Volume
		name, about = keptPrefix+kept.ID, lifecycle.About{}
		if err := d.Store.Clone(ctx, name, a.Volume, a.Snapshot); err != nil {
			return err
		}
	}
	err := d.Ledger.each([]string{name}, func(_ int, e *lifecycle.Entry) {
		*e = lifecycle.Entry{Head: lifecycle.Position{Snapshot: a.Snapshot}, About: about, Kept: kept}
	})
	if err != nil || name == a.Volume {
		return err
	}
	return d.Store.Forget(ctx, a.Volume, a.Snapshot)
}
