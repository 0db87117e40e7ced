package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
)

const (
	// A move that has failed may have restarted pods and copied for hours, so it is tried less and less often.
	firstRetry, lastRetry = 5 * time.Second, time.Hour
)

// mover moves data between the pools of this peer, one volume at a time.
type mover struct {
	p    *pooling
	loop *follow.Loop

	mu       sync.Mutex
	setbacks map[pools.Move]setback
	untidy   map[string]error // by pool
	waiting  map[string]error // by volume: what holds up its move
}

// setback is why a move that is still due has failed.
type setback struct {
	err   error
	count int
	until time.Time
}

func newMover(p *pooling) *mover {
	m := &mover{p: p, setbacks: map[pools.Move]setback{}}
	m.loop = newLoop(p.v.log, "a pool is not tidied", m.apply)
	return m
}

func (m *mover) pending() []pools.Move {
	var asking []string
	for _, pv := range m.p.volumes() {
		if volume.Pool(pv) != volume.DefaultPool || volume.PreferredPool(pv) != "" {
			asking = append(asking, volume.Name(pv))
		}
	}
	return m.p.Pending(asking)
}

// apply tidies, and then tries the first move that is due.
func (m *mover) apply(ctx context.Context) error {
	untidy, due := m.p.Tidy(ctx), m.pending()
	m.mu.Lock()
	m.untidy = untidy
	maps.DeleteFunc(m.setbacks, func(move pools.Move, _ setback) bool { return !slices.Contains(due, move) })
	setbacks := maps.Clone(m.setbacks)
	m.mu.Unlock()
	if m.p.Unsettled() { // data may come or go unheard of, as a reader's does
		m.loop.Within(firstRetry)
	}
	for _, move := range due {
		last := setbacks[move]
		if wait := time.Until(last.until); wait > 0 {
			m.loop.Within(wait)
			continue
		}
		pause := firstRetry
		if last.err = m.move(ctx, move); last.err == nil {
			m.p.v.log.Info("data has moved to another pool", "volume", move.Name, "from", move.From, "to", move.To)
		} else if !passing(last.err) && ctx.Err() == nil {
			pause = backoff.Delay(last.count, firstRetry, lastRetry)
			last.count++
			m.p.v.log.Warn("data is not moved to another pool, trying again", "volume", move.Name, "err", last.err, "in", pause)
		}
		last.until = time.Now().Add(pause)
		m.mu.Lock()
		m.setbacks[move] = last
		m.mu.Unlock()
		m.p.changed()
		break
	}
	return errors.Join(slices.Collect(maps.Values(untidy))...)
}

// passing tells whether a move has not begun, so that trying again costs nothing.
func passing(err error) bool {
	return errors.Is(err, pools.ErrBusy) || errors.Is(err, volume.ErrPoolAway) ||
		errors.Is(err, operation.ErrNoLock) || errors.As(err, new(*operation.Busy))
}

// move ends when the move is done, has failed, or is no longer asked for.
func (m *mover) move(ctx context.Context, move pools.Move) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	u, size := &users{p: m.p, name: move.Name}, int64(0)
	if pv := m.p.volume(move.Name); pv != nil {
		u.claim, size = volume.RecordOf(pv, nil).Claim, volume.Size(pv)
		defer func() { // its pods wait
			if now := m.p.volume(move.Name); now != nil {
				m.p.v.cfg.Agent.VolumeChanged(now)
			}
		}()
	} else { // a claim that was deleted by force may have left a pod with files
		u.claim = m.p.v.Copier.ClaimOf(move.Name)
	}
	if _, err := u.evictable(); err != nil {
		return fmt.Errorf("%w: %w", pools.ErrBusy, err)
	}
	watching.Go(func() {
		for backoff.Sleep(ctx, time.Second) {
			if m.p.Of(move.Name) == move.From && !slices.Contains(m.pending(), move) {
				cancel()
			}
		}
	})
	moving, err := m.p.Begin(ctx, move, size, u.hold)
	if err != nil {
		return err
	}
	u.moving = moving
	defer m.wait(move.Name, nil)
	plan := executor.Plan{
		API:       m.p.v.Client,
		CopyAhead: func(ctx context.Context, _ *executor.Run) error { return moving.CopyAhead(ctx) },
		StopPods:  u.stop,
		Commit: func(ctx context.Context, _ *executor.Run) error {
			done, err := m.p.v.Copier.ReleaseJournal(ctx, move.Name)
			if err != nil {
				return err
			}
			defer done()
			return moving.Commit(ctx)
		},
		Release: func(ctx context.Context, _ *executor.Run, failure error) error {
			return errors.Join(failure, moving.Release(context.WithoutCancel(ctx))) // deleting a copy may take long
		},
	}
	claim := m.p.v.Survey.Aliases().Name(u.claim)
	op := operation.New(operation.PoolMove, fmt.Sprintf("Move %s to the pool %s on %s", claim, move.To, m.p.v.cfg.Self), nil)
	if u.locked = m.p.isPrimary(move.Name); u.locked && u.claim != "" {
		op.Claims = []string{u.claim}
	}
	if m.p.Removing(move.From) {
		op.Irrevocable = fmt.Sprintf("the pool %s is being removed, which `rookery pools add` ends", move.From)
	}
	if err = m.p.v.execute(ctx, op, plan); errors.Is(err, executor.ErrInterrupted) && ctx.Err() == nil {
		return errors.Join(err, m.withdraw(ctx, move))
	}
	return err
}

// wait notes what holds up the move that is under way; nil: nothing does.
func (m *mover) wait(name string, why error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waiting = map[string]error{name: why}
}

// withdraw has a volume ask for the pool that it is in, after a person has cancelled its move.
func (m *mover) withdraw(ctx context.Context, move pools.Move) error {
	pv := m.p.volume(move.Name)
	if pv == nil {
		return nil
	}
	_, err := claims.Annotate(ctx, m.p.v.Client, pv.Name, func(now *v1.PersistentVolume) (claims.Annotations, error) {
		if cmp.Or(volume.PreferredPool(now), volume.Pool(now)) != move.To {
			return nil, nil
		}
		return claims.Annotations{volume.PoolAnnotation: &move.From}, nil
	})
	return err
}

func (p *pooling) isPrimary(name string) bool {
	pv := p.volume(name)
	return pv != nil && volume.Home(pv) == p.v.cfg.Self
}

// Describe implements copies.Pools.
func (p *pooling) Describe() []inventory.Pool {
	all, due := p.List(), p.mover.pending()
	p.mover.mu.Lock()
	defer p.mover.mu.Unlock()
	for i := range all {
		pool := &all[i]
		if err := p.mover.untidy[pool.Name]; err != nil {
			pool.Stuck = err.Error()
		}
		for _, move := range due {
			if move.From != pool.Name {
				continue
			}
			told := inventory.PoolMove{Name: move.Name, To: move.To}
			if why := p.mover.waiting[move.Name]; why != nil {
				told.Waiting = why.Error()
			} else if err := p.mover.setbacks[move].err; err != nil {
				told.Stuck = err.Error()
			}
			pool.Moves = append(pool.Moves, told)
		}
	}
	return all
}
