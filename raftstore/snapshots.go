package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/rundigitalplatform/rookery/internal/durable"
)

const (
	// snapshotsDir is Raft's name.
	snapshotsDir = "snapshots"
	// metaSumFile is beside Raft's meta.json. Earlier versions neither write nor read it.
	metaSumFile = "meta.crc"
)

// snapshots is Raft's store of them, with a checksum of what it notes about each: where in the log it is, and who votes.
type snapshots struct {
	*raft.FileSnapshotStore
	dir string
}

func metaSum(index, term uint64, servers raft.Configuration, since uint64) []byte {
	text := fmt.Appendln(nil, index, term, since)
	for _, s := range servers.Servers {
		text = fmt.Appendln(text, int(s.Suffrage), s.ID, s.Address)
	}
	return sum(text)
}

// Create implements [raft.SnapshotStore].
func (s snapshots) Create(v raft.SnapshotVersion, index, term uint64, servers raft.Configuration, since uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(v, index, term, servers, since, t)
	if err != nil {
		return nil, err
	}
	// Raft renames that folder when the snapshot is whole.
	if err := writeSynced(filepath.Join(s.dir, sink.ID()+".tmp", metaSumFile), metaSum(index, term, servers, since)); err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return sink, nil
}

// check fails if what is noted about a snapshot is not what was written.
func (s snapshots) check(m *raft.SnapshotMeta) error {
	info, err := os.Stat(filepath.Join(s.dir, m.ID, "state.bin"))
	if err != nil {
		return err
	}
	if info.Size() != m.Size {
		return fmt.Errorf("it has %d bytes instead of %d", info.Size(), m.Size)
	}
	written, err := os.ReadFile(filepath.Join(s.dir, m.ID, metaSumFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil && (m.Version != raft.SnapshotVersionMax || !bytes.Equal(written, metaSum(m.Index, m.Term, m.Configuration, m.ConfigurationIndex))):
		return fmt.Errorf("meta.json: %w", errChecksum)
	}
	return err
}

// begin writes the snapshot with which a cluster of these servers begins.
func (s snapshots) begin(m image, servers raft.Configuration) error {
	_, encodes := raft.NewInmemTransport("")
	sink, err := s.Create(raft.SnapshotVersionMax, m.index, m.term, servers, m.index, encodes)
	if err != nil {
		return fmt.Errorf("create snapshot: %w", err)
	}
	return (&fsmSnapshot{image: m}).Persist(sink)
}

// writeSynced returns when a new file and its name are on the disk.
func writeSynced(path string, data []byte) error {
	if err := durable.WriteFile(path, data); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(path))
}
