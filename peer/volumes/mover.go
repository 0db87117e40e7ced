package volumes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/backoff"
	"github.com/rundigitalplatform/rookery/follow"
	"github.com/rundigitalplatform/rookery/internal/volume/claims"
	"github.com/rundigitalplatform/rookery/internal/volume/pools"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

const (
	// A move that has failed may have restarted pods and copied for hours, so it is tried less and less often.
	firstRetry, lastRetry = 5 * time.Second, time.Hour
	// evictFor is how long a PodDisruptionBudget may refuse.
	evictFor = time.Minute
)

// mover moves data between the pools of this peer, one volume at a time.
type mover struct {
	p    *pooling
	loop *follow.Loop

	mu       sync.Mutex
	setbacks map[pools.Move]setback
	untidy   map[string]error // by pool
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
		if volume.Pool(pv) != volume.DefaultPool {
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
		} else if !errors.Is(last.err, pools.ErrBusy) && !errors.Is(last.err, volume.ErrPoolAway) && ctx.Err() == nil {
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

// move ends when the move is done, has failed, or is no longer asked for.
func (m *mover) move(ctx context.Context, move pools.Move) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	u, size := users{p: m.p, name: move.Name}, int64(0)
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
	return m.p.Move(ctx, move, size, u)
}

// users implements pools.Users.
type users struct {
	p           *pooling
	name, claim string
}

func (u users) Hold(ctx context.Context, do func() error) error {
	return u.p.v.Copier.Hold(ctx, u.name, do)
}

// evictable are the pods that have to end for a move, or why they must not.
func (u users) evictable() ([]*v1.Pod, error) {
	pods, known := u.p.users(u.claim)
	if !known {
		return nil, errors.New("the peer does not know all its pods yet")
	}
	if !u.p.HasFiles(u.name) {
		return nil, nil
	}
	for _, pod := range pods {
		if metav1.GetControllerOf(pod) == nil && pod.DeletionTimestamp == nil {
			return nil, fmt.Errorf("pod %s has no controller to recreate it, so delete it", pod.Name)
		}
	}
	return pods, nil
}

func (u users) Stop(ctx context.Context) error {
	pods, err := u.evictable()
	if err != nil {
		return err
	}
	evicting, cancel := context.WithTimeout(ctx, evictFor)
	defer cancel()
	var whole []v1.Pod
	for _, pod := range pods {
		whole = append(whole, *pod)
	}
	if err := claims.EvictableTogether(evicting, u.p.v.Client, whole); err != nil {
		return err
	}
	for _, pod := range pods {
		if err := claims.Evict(evicting, u.p.v.Client, io.Discard, pod); err != nil {
			return err
		}
	}
	old := func(now *v1.Pod) bool {
		return slices.ContainsFunc(pods, func(was *v1.Pod) bool { return was.UID == now.UID })
	}
	for {
		if left, known := u.p.users(u.claim); known && !slices.ContainsFunc(left, old) {
			return nil
		}
		if err := claims.Pause(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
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
			if err := p.mover.setbacks[move].err; err != nil {
				told.Stuck = err.Error()
			}
			pool.Moves = append(pool.Moves, told)
		}
	}
	return all
}
