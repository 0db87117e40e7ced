package deploy

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

const (
	// tick is how often a step is taken although nothing has changed, for what depends on the time. It asks no server.
	tick = time.Second
	// outage is how long the API may be away: longer than the restart of a daemon or an election.
	outage = time.Minute
)

// until calls step with the project as it is, and again after each change, until it is done or fails. The first
// snapshot has all writes that were made before the call. Snapshots have the objects of more kinds too.
func (p *Project) until(ctx context.Context, step func(*snapshot) (done bool, _ error), more ...string) error {
	var watches sync.WaitGroup
	defer watches.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	kinds := append(snapshotKinds(), more...)
	m := &mirror{changed: make(chan struct{}, 1), kinds: map[string]inventory{}}
	for _, kind := range kinds {
		watches.Go(func() { cancel(p.follow(ctx, kind, m)) })
	}
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-m.changed:
		case <-ticker.C:
		}
		live, listed := m.copy()
		if listed < len(kinds) {
			continue
		}
		s, err := p.read(live)
		if err != nil {
			return err
		}
		if done, err := step(s); done || err != nil {
			return err
		}
	}
}

// mirror has the objects that the watches have seen.
type mirror struct {
	changed chan struct{}

	mu    sync.Mutex
	kinds map[string]inventory
}

func (m *mirror) change(f func(map[string]inventory)) {
	m.mu.Lock()
	f(m.kinds)
	m.mu.Unlock()
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

func (m *mirror) copy() (all inventory, kinds int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	all = inventory{}
	for _, objects := range m.kinds {
		maps.Copy(all, objects)
	}
	return all, len(m.kinds)
}

// follow keeps one kind current in the mirror, and returns why it no longer can. An informer would begin with what a
// peer happens to have, take 100 ms to say that it has synced, and only log its errors.
func (p *Project) follow(ctx context.Context, kind string, m *mirror) error {
	answered := time.Now()
	for {
		listed, err := p.listAndWatch(ctx, kind, m)
		if listed {
			answered = time.Now()
		}
		if apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) || time.Since(answered) > outage {
			return fmt.Errorf("watch project %s: %w", p.Name, err)
		}
		if backoff.Sleep(ctx, tick/2); ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

func (p *Project) listAndWatch(ctx context.Context, kind string, m *mirror) (listed bool, _ error) {
	resource := p.resource(kind, p.Namespace)
	options := metav1.ListOptions{LabelSelector: compose.ProjectLabel + "=" + p.Namespace}
	list, err := resource.List(ctx, options)
	if err != nil {
		return false, err
	}
	objects := inventory{}
	for i := range list.Items {
		objects[keyOf(&list.Items[i])] = &list.Items[i]
	}
	m.change(func(kinds map[string]inventory) { kinds[kind] = objects })
	options.ResourceVersion = list.GetResourceVersion()
	events, err := resource.Watch(ctx, options)
	if err != nil {
		return true, err
	}
	defer events.Stop()
	for event := range events.ResultChan() {
		o, ok := event.Object.(*object)
		switch {
		case !ok || event.Type == watch.Error:
			return true, apierrors.FromObject(event.Object)
		case event.Type == watch.Deleted:
			m.change(func(map[string]inventory) { delete(objects, keyOf(o)) })
		case event.Type != watch.Bookmark:
			m.change(func(map[string]inventory) { objects[keyOf(o)] = o })
		}
	}
	return true, nil
}
