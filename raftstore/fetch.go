package raftstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/durable"
)

// A peer whose files are damaged, or that has none, fetches the state from the leader. It may have forgotten votes and entries
// that others count on, so it begins only when they are a majority without it, and abstains until it has caught up. See
// docs/design/recovery.md.

const (
	// fetchingFile is there from before the old files are deleted until the peer has caught up.
	fetchingFile = "fetching"
	// leaderPatience is how long a peer with damaged files looks for a leader: after a power failure the others boot, too.
	leaderPatience = 30 * time.Second
	// othersPatience is how long one waits that knows no others: those who know it find it meanwhile.
	othersPatience = 3 * time.Second
	askAgain       = 200 * time.Millisecond
)

var (
	errNoState    = errors.New("there is no state in it")
	errUnfinished = errors.New("it was being fetched from another peer")
)

// open returns the files, with their state loaded, or empty ones that the leader is about to fill. It blocks while it looks for one.
func (r *Replicated) open(ctx context.Context) (*files, error) {
	f, err := r.openAndLoad()
	var damage *DamagedError
	switch {
	case r.cfg.Others == nil, err != nil && !errors.As(err, &damage):
		return f, err
	case err != nil:
	case f.last == 0:
		damage = &DamagedError{Path: r.cfg.Dir, Cause: errNoState}
	case f.doubt != nil:
		damage = f.doubt
	default:
		return f, nil
	}
	isNew := errors.Is(damage, errNoState) || errors.Is(damage, errUnfinished)
	if !isNew {
		r.cfg.Logger.Error("this peer's copy of the state is damaged, looking for a leader to fetch it from", "path", damage.Path, "err", damage.Cause)
	}
	term, found := r.findLeader(ctx, isNew)
	if !found && f != nil && damage == f.doubt && ctx.Err() == nil {
		r.repair.Store(&Repair{Damage: damage})
		return f, nil
	}
	if f != nil {
		if err := f.close(); err != nil {
			return nil, err
		}
	}
	if !found {
		return nil, damage
	}
	if !isNew {
		r.repair.Store(&Repair{Damage: damage, Fetched: true})
	}
	return r.beginAnew(term)
}

func (r *Replicated) openAndLoad() (*files, error) {
	f, err := openFiles(&r.cfg)
	if err != nil {
		return nil, err
	}
	r.useFiles(f)
	if err := f.load(r.fsm, 0); err != nil {
		return nil, errors.Join(err, f.close())
	}
	return f, nil
}

func (r *Replicated) useFiles(f *files) {
	if r.cfg.Read != nil {
		r.fsm.disk = &onDisk{read: r.cfg.Read, files: f}
	}
}

// findLeader returns the term of a leader that a majority confirms. This peer is not among them, for its Raft does not run.
// A patient peer goes on for as long as there are others, or until ctx ends.
func (r *Replicated) findLeader(ctx context.Context, patient bool) (term uint64, found bool) {
	for began, told := time.Now(), false; ; {
		others := r.cfg.Others()
		if term, found := r.askWhoLeads(ctx, others); found {
			return term, true
		}
		switch waited := time.Since(began); {
		case len(others) == 0 && waited > othersPatience, !patient && waited > leaderPatience:
			return 0, false
		case !told && waited > othersPatience:
			told = true
			r.cfg.Logger.Warn("waiting for the cluster's state: no other peer answers that has a quorum", "asked", others,
				"cure", "start or reconnect them; if they are too few without this one, run `rookery recover` on one of them")
		}
		select {
		case <-ctx.Done():
			return 0, false
		case <-time.After(askAgain):
		}
	}
}

// askWhoLeads asks all at once for a read-index. The term is 0 where the leader is of a version that does not tell it.
func (r *Replicated) askWhoLeads(ctx context.Context, peers []string) (term uint64, found bool) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout+answerTimeout)
	defer cancel()
	var first sync.Once
	var asking sync.WaitGroup
	for _, peer := range peers {
		asking.Go(func() {
			c := client{transport: r.cfg.Transport, ctx: ctx}
			defer c.wg.Wait()
			l := c.to(peer)
			defer l.end()
			if a, err := l.readIndex(ctx); err == nil {
				first.Do(func() { term, _ = strconv.ParseUint(a.text, 10, 64); found = true; cancel() })
			}
		})
	}
	asking.Wait()
	return term, found
}

// beginAnew replaces the files by empty ones of a term, so that no earlier leader is followed.
func (r *Replicated) beginAnew(term uint64) (*files, error) {
	in := func(name string) string { return filepath.Join(r.cfg.Dir, name) }
	if err := writeSynced(in(fetchingFile), nil); err != nil {
		return nil, fmt.Errorf("begin to fetch the state: %w", err)
	}
	if err := errors.Join(os.RemoveAll(in(snapshotsDir)), os.RemoveAll(in(logFile))); err != nil {
		return nil, fmt.Errorf("delete the damaged state: %w", err)
	}
	f, err := openFiles(&r.cfg)
	if err != nil {
		return nil, err
	}
	if err := f.db.SetUint64(currentTermKey, term); err != nil {
		return nil, errors.Join(fmt.Errorf("write the term: %w", err), f.close())
	}
	r.fsm.reset()
	r.useFiles(f)
	r.fetching.Store(true)
	return f, nil
}

// catchUp blocks until a peer that fetches the state has all that it can ever have acknowledged, or ctx ends: an entry that it
// proposes now comes after all of that.
func (r *Replicated) catchUp(ctx context.Context, f *files) error {
	for {
		changed := r.changed.wait()
		_, err := r.Txn(ctx, Txn{{Key: fetchingFile, If: Any, Kind: Check}})
		if errors.Is(err, ErrDiskFull) { // then nothing else is being written either
			err = r.Sync(ctx)
		}
		if err == nil {
			break
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-time.After(askAgain):
		}
	}
	// A start without the mark would begin with a state of long ago.
	if err := f.db.SetUint64(commitKey, r.fsm.applied.get()); err != nil {
		return fmt.Errorf("remember the commit index: %w", err)
	}
	if err := errors.Join(os.Remove(filepath.Join(f.dir, fetchingFile)), durable.SyncDir(f.dir)); err != nil {
		return fmt.Errorf("note that the state is fetched: %w", err)
	}
	r.fetching.Store(false)
	r.changed.wake()
	r.cfg.Logger.Info("this peer has fetched the cluster's state", "revision", r.Revision())
	close(r.started)
	return nil
}

// checkFetched fails if the files are of a peer that had not caught up yet.
func (f *files) checkFetched() error {
	_, err := os.Stat(filepath.Join(f.dir, fetchingFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil:
		return &DamagedError{Path: f.dir, Cause: errUnfinished}
	}
	return err
}
