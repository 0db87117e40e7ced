package folders

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
)

// stage is how far a release has moved a volume's files into the hidden directory. Each is on the disk before its steps
// begin, and these can be repeated. docs/design/folders.md has the argument.
type stage string

const (
	withdrawing stage = "withdrawing" // the pool has all files, in the volume or withdrawn
	moving      stage = "moving"      // the hidden directory has their outline, and all data that the pool lacks
	moved       stage = "moved"       // it has everything
)

func (s stage) isUnderWay() bool { return s == withdrawing || s == moving }

// isMoving tells a folder that has to stay sealed, because its volume may be gone.
func (r *record) isMoving() bool { return r.Move != "" && r.Phase == covered }

func (r *record) reach(next stage) error {
	was := r.Move
	r.Move = next
	err := r.save()
	if err != nil {
		r.Move = was
	}
	return err
}

const (
	// batch is how many bytes are moved at most before their room is given back.
	batch = 1 << 30
	// batchRoom is the least that a move needs for them, beside the pool's slack.
	batchRoom = 256 << 20
	// fullTries is how often, a second apart, a move finds its disk full before it fails.
	fullTries = 10
)

// mover releases a directory by moving its volume's files.
type mover struct {
	directory
	pool *pools.Withdrawal
	// dropPoints deletes the restore points and whatever else may go to free the volume's blocks.
	dropPoints func(context.Context) error
	advanced   func() // is called after each batch
}

// check fails with [noRoom] unless a move can do what a copy cannot. It changes nothing.
func (m mover) check(short noRoom) error {
	slack, err := m.pool.Slack(m.record.Path)
	if err != nil {
		return short.or(fmt.Sprintf(" (its files cannot be moved instead: %v)", err))
	}
	if spare := slack + batchRoom - short.Held; spare > short.Free {
		short.Needed = min(short.Needed, spare)
		return short
	}
	return nil
}

// begin withdraws the volume, within the call of unused, and moves its files.
func (m mover) begin(ctx context.Context, unused func(do func() error) error) error {
	if err := m.volume.seal(); err != nil {
		return err
	}
	if err := m.record.reach(withdrawing); err != nil {
		return err
	}
	err := m.tell(folder.InPool)
	if err == nil {
		err = unused(m.pool.Begin)
	}
	return errors.Join(err, m.resume(ctx))
}

// resume takes the remaining steps up to the phase [uncovering]. A move that has not withdrawn its volume is cancelled.
func (m mover) resume(ctx context.Context) error {
	r := m.record
	if !m.isCovered() {
		return errUncovered
	}
	if begun, err := m.pool.Begun(); err != nil {
		return err
	} else if !begun && r.Move == withdrawing {
		return m.cancel()
	}
	if r.Move != moved {
		if err := m.moveFiles(ctx); err != nil {
			return err
		}
	}
	return m.finish(ctx)
}

func (m mover) cancel() error {
	if err := m.writeNotice(m.usualNotice()); err != nil {
		return err
	}
	return m.record.reach("")
}

func (m mover) moveFiles(ctx context.Context) error {
	rest, err := m.pool.Open()
	if err != nil {
		return err
	}
	defer rest.Close()
	if err := m.dropPoints(ctx); err != nil {
		return fmt.Errorf("delete its restore points: %w", err)
	}
	if m.record.Move == withdrawing {
		if err := m.makeOutline(ctx, rest); err != nil {
			return err
		}
	}
	if err := m.files(func(files *os.File) error { return m.moveBatches(ctx, rest, files) }); err != nil {
		return err
	}
	return m.record.reach(moved)
}

func (m mover) makeOutline(ctx context.Context, rest *os.File) error {
	if err := m.tell(folder.InPool); err != nil {
		return err
	}
	if err := m.pool.Reclaim(ctx); err != nil { // the pool may have reserved all of the disk
		return err
	}
	if err := m.keepEdits(ctx); err != nil {
		return err
	}
	m.record.Files, m.record.Equal = scratch, 0
	if err := m.record.save(); err != nil {
		return err
	}
	if err := m.files(func(files *os.File) error { return m.trees.outline(ctx, rest, files) }); err != nil {
		return fmt.Errorf("make its files: %w", err)
	}
	if err := m.tell(folder.InBoth); err != nil {
		return err
	}
	return m.record.reach(moving)
}

func (m mover) moveBatches(ctx context.Context, rest, files *os.File) error {
	for full := 0; full < fullTries; {
		if err := m.pool.Reclaim(ctx); err != nil {
			return err
		}
		switch left, err := m.trees.move(ctx, rest, files, batch); {
		case err != nil:
			return fmt.Errorf("move the volume's files into it: %w", err)
		case left == mountwire.Done:
			return nil
		case left == mountwire.More:
			full = 0
			m.advanced()
		default:
			full++
			backoff.Sleep(ctx, time.Second)
		}
	}
	return errors.New("its disk is full: free some room there, or delete the snapshots and clones of its volume")
}

// finish leaves the folder without a base for its own files: a copy that goes on as the volume may lack some of them.
func (m mover) finish(ctx context.Context) error {
	if err := m.tell(folder.InHidden); err != nil {
		return err
	}
	if err := m.pool.End(); err != nil {
		return err
	}
	if err := m.pool.Reclaim(ctx); err != nil {
		return err
	}
	return m.files(func(files *os.File) error {
		all, err := m.trees.fingerprint(ctx, files)
		if err != nil {
			return err
		}
		m.record.Files, m.record.Volume, m.record.Equal = "", all, 0
		return m.record.enter(uncovering)
	})
}
