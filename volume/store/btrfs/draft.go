package btrfs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
)

// member is a volume of which a snapshot is being taken.
type member struct {
	dir     string
	base    string // the ID of its newest snapshot before this one
	newest  volume.Snapshot
	sources []*source // the volume's files, and then the subvolumes in them, parents first
}

// source is a subvolume of a volume. Its draft is a btrfs snapshot of it that nobody else sees yet.
type source struct {
	of   *member
	path string // below the volume's files; "": these themselves
	info subvolInfo
	busy bool // it has changed since the volume's newest snapshot

	drafted uint64 // the transaction that has made its draft; 0: it has none
	settled uint64 // info.changed for as long as it agrees with its draft
}

// stale are the subvolumes that need a new draft; none while the volume agrees with its newest snapshot.
func (m *member) stale() (stale []*source, err error) {
	if err := m.look(); err != nil {
		return nil, err
	}
	if !m.drafted() {
		if same, err := m.unchanged(); same || err != nil {
			return nil, err
		}
	}
	for _, s := range m.sources {
		if s.info.changed > s.drafted {
			stale = append(stale, s)
		}
	}
	return stale, nil
}

// look reads which subvolumes there are. If any was made, moved or deleted, all drafts are void.
func (m *member) look() error {
	now, err := m.listSources()
	if err != nil {
		return err
	}
	if !slices.EqualFunc(now, m.sources, func(a, b *source) bool { return a.info.id == b.info.id && a.path == b.path }) {
		err := m.dropDrafts()
		m.sources = now
		return err
	}
	for i, s := range m.sources {
		s.info = now[i].info
	}
	return nil
}

func (m *member) drafted() bool {
	return slices.ContainsFunc(m.sources, func(s *source) bool { return s.drafted != 0 })
}

// unchanged is whether the volume is what it was in its newest snapshot. It marks the subvolumes that are busy.
func (m *member) unchanged() (bool, error) {
	if m.newest.ID == "" {
		for _, s := range m.sources {
			s.busy = true
		}
		return false, nil
	}
	then, err := subvolume(filepath.Join(m.dir, m.newest.ID))
	if err != nil {
		return false, err
	}
	now := m.sources[0].info
	taken := then.parent == now.uuid && now.changed <= then.made // not every kernel touches what it takes a snapshot of
	restored := now.parent == then.uuid && now.changed == now.made
	m.sources[0].busy = !taken && !restored
	for _, s := range m.sources[1:] {
		s.busy = s.info.changed > then.changed
	}
	if m.sources[0].busy || len(m.sources) == 1 {
		return !m.sources[0].busy, nil
	}
	grafted, err := graftsOf(m.dir, m.newest.ID)
	return grafted == fingerprint(m.sources[1:], func(s *source) uint64 { return s.info.changed }), err
}

// snapshotAlone takes the snapshot of a volume that is one subvolume, in one commit.
func (m *member) snapshotAlone() error {
	m.newest = volume.NewSnapshot(time.Now(), m.newest)
	return copySubvolume(filepath.Join(m.dir, files), filepath.Join(m.dir, m.newest.ID), readOnly)
}

func (s *source) draftPath() string {
	return filepath.Join(s.of.dir, fmt.Sprintf("draft-%d%s", s.info.id, half))
}

// takeDraft takes a draft in the place of the one before.
func (s *source) takeDraft() error {
	if err := deleteSubvolume(s.draftPath()); err != nil {
		return err
	}
	var flags uint64
	if len(s.of.sources) == 1 { // it gets no grafts, and to make it read-only later would take a commit
		flags = readOnly
	}
	return s.of.open(s.path, func(f *os.File) error {
		if err := snapshotOf(f, s.draftPath(), flags); err != nil {
			return err
		}
		var after subvolInfo
		draft, err := subvolume(s.draftPath())
		if err = errors.Join(err, ioctl(f, ioSubvolInfo, &after)); err == nil && after.id != s.info.id {
			err = fmt.Errorf("subvolume %q was moved meanwhile: the next snapshot will have it", s.path)
		}
		if err != nil {
			return errors.Join(err, deleteSubvolume(s.draftPath()))
		}
		s.drafted, s.settled = draft.made, min(after.changed, draft.made)
		return nil
	})
}

func (m *member) dropDrafts() (err error) {
	for _, s := range m.sources {
		err = errors.Join(err, deleteSubvolume(s.draftPath()))
	}
	return err
}

// complete puts the drafts of nested subvolumes into that of the files.
func (m *member) complete(ctx context.Context) error {
	if !m.drafted() {
		return nil
	}
	for _, s := range m.sources[1:] {
		if err := graft(ctx, s.draftPath(), m.sources[0].draftPath(), s.path); err != nil {
			return fmt.Errorf("copy the nested subvolume %q: %w", s.path, err)
		}
	}
	return nil
}

// publish makes the draft of the files the newest snapshot, if there is one.
func (m *member) publish(moment time.Time) error {
	if !m.drafted() {
		return nil
	}
	m.newest = volume.NewSnapshot(moment, m.newest)
	if len(m.sources) > 1 {
		sum := fingerprint(m.sources[1:], func(s *source) uint64 { return s.settled })
		if err := noteGrafts(m.dir, m.newest.ID, sum); err != nil {
			return err
		}
	}
	draft := m.sources[0].draftPath()
	if err := setReadOnly(draft); err != nil {
		return err
	}
	return os.Rename(draft, filepath.Join(m.dir, m.newest.ID))
}
