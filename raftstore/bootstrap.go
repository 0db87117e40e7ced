package raftstore

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// Bootstrap makes this peer the first and only voter of a new cluster, if it has
// never been in one; otherwise it does nothing. It must be called before Run, and
// on one peer of a cluster only.
func (r *Replicated) Bootstrap() error {
	f, err := openFiles(&r.cfg)
	if err != nil {
		return err
	}
	if err = f.undoTornBootstrap(); err == nil {
		// No transport: only old protocol versions need one to encode addresses.
		err = raft.BootstrapCluster(r.raftConfig(nil), f.logs, f.db, f.snaps, nil, alone(r.cfg.Name))
	}
	if errors.Is(err, raft.ErrCantBootstrap) {
		err = nil
	}
	if err != nil {
		err = fmt.Errorf("bootstrap: %w", err)
	}
	return errors.Join(err, f.close())
}

// undoTornBootstrap takes back term 1 if there is nothing else. Raft writes it before the first entry; after a power loss
// between the two it would take the term for a cluster, which has no voter. Nobody leads in term 1, so no other peer has told it.
func (f *files) undoTornBootstrap() error {
	term, err1 := f.db.GetUint64(currentTermKey)
	last, err2 := f.db.LastIndex()
	snapshots, err3 := f.snaps.List()
	if err := errors.Join(optional(err1), err2, err3); err != nil || term != 1 || last > 0 || len(snapshots) > 0 {
		return err
	}
	return f.db.SetUint64(currentTermKey, 0)
}
