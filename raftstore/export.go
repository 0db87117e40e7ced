package raftstore

import (
	"errors"
	"fmt"
	"io"
	"log/slog"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
	"github.com/hashicorp/raft"
)

// revisionJump is added to revisions when a state is imported or recovered: clients have seen later ones than it has, and
// must notice that the state is another one now.
const revisionJump = 1_000_000_000

// Export writes the state that this peer has, with a checksum, for [Import]. It holds up nobody. Call Sync before, for
// one that is as new as the cluster's.
func (r *Replicated) Export(w io.Writer) (revision int64, err error) {
	t, revision := r.st.view()
	return revision, (&fsmSnapshot{image{index: 1, term: 1, revision: revision, tree: t}, r.fsm.disk}).writeWhole(w)
}

// Import makes what [Replicated.Export] wrote the state of a new cluster, whose first and only voter is cfg.Name. change
// returns each key as it is to be, nil for none. It fails if cfg.Dir has a state already; what it leaves after another error
// has to be deleted. Of cfg, only Name, Dir and Logger are used.
//
// It then writes the keys in more, with a new revision, and owns them from then on.
func Import(cfg Config, from io.Reader, change func(*KV) (*KV, error), more ...*KV) (err error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	m, err := readImage(from, nil)
	if err != nil {
		return err
	}
	f, err := openFiles(&cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.close()) }()
	if has, err := raft.HasExistingState(f.logs, f.db, f.snaps); err != nil || has {
		return errors.Join(err, fmt.Errorf("%s has a state already", cfg.Dir))
	}
	tx := iradix.New[*KV]().Txn()
	m.tree.Root().Walk(func(_ []byte, kv *KV) bool {
		if kv, err = change(kv); kv != nil {
			tx.Insert(bytesOf(kv.Key), kv)
		}
		return err != nil
	})
	if err != nil {
		return err
	}
	for _, kv := range more {
		kv.CreateRevision, kv.ModRevision = m.revision+1, m.revision+1
		tx.Insert(bytesOf(kv.Key), kv)
	}
	m.tree, m.index, m.term, m.revision = tx.CommitOnly(), 1, 1, m.revision+revisionJump
	if err := f.snaps.begin(*m, alone(cfg.Name)); err != nil {
		return err
	}
	return f.db.SetUint64(currentTermKey, m.term) // it must not be behind the snapshot
}
