// Package apply makes the cluster hold a rendered revision: objects by server-side apply, charts as Helm releases,
// and Compose projects through apps/compose/deploy. It also previews, prunes, and judges health. It acts with the rights
// of the Source's ServiceAccount, keeps no state of its own, and each method may be interrupted and repeated.
// What a method returns about a revision has none of its decrypted values.
// docs/reference/source-objects.md has the rules.
package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/restmapper"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/render"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

const (
	// parallel requests hide the round trips, and stay within one user's share of a small peer.
	parallel = 8
	// hookPatience is how long a release that waits, as for a hook, holds up what comes after it. The hook may need a
	// database that is declared later.
	hookPatience = 10 * time.Second
	// driftPatience bounds the waits of an Apply that is no update: the next run tries again.
	driftPatience = 15 * time.Second
	// schemaPatience is how long the API server may go on validating by a definition's previous schema. It learns of
	// the new one from an informer, and no status tells when.
	schemaPatience = 10 * time.Second
)

// Config says for which Source, and with whose rights.
type Config struct {
	// REST impersonates the Source's ServiceAccount.
	REST *rest.Config
	// Own is the program's own identity, or nil. It lists the other Sources, and reaches the peers for a Compose
	// project: only for its images, unless the ServiceAccount is a cluster administrator.
	Own *rest.Config
	// Limited says that the ServiceAccount is none, for a dry run in which REST is a user who may be one.
	Limited bool
	// Source is read at each call, also its Status.Update and Status.Inventory.
	Source *delivery.Source
	// Logins is the .dockerconfigjson of the Source's Secret, for the images of Compose projects. It may be nil.
	Logins []byte
	// Log may be nil.
	Log *slog.Logger
}

// Applier applies the revisions of one Source. It is not safe for concurrent use.
type Applier struct {
	cfg       Config
	http      *http.Client
	api       kubernetes.Interface
	dynamic   dynamic.Interface
	metadata  metadata.Interface
	discovery discovery.CachedDiscoveryInterface
	mapper    *restmapper.DeferredDiscoveryRESTMapper
}

// New makes no request.
func New(cfg Config) (*Applier, error) {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	cfg.REST = rest.CopyConfig(cfg.REST)
	cfg.REST.QPS, cfg.REST.WarningHandlerWithContext = -1, apiWarnings{} // the server has its own fair queues
	shared, err := rest.HTTPClientFor(cfg.REST)
	if err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	a := &Applier{cfg: cfg, http: shared}
	var errs [3]error
	a.api, errs[0] = kubernetes.NewForConfigAndClient(cfg.REST, shared)
	a.dynamic, errs[1] = dynamic.NewForConfigAndClient(cfg.REST, shared)
	a.metadata, errs[2] = metadata.NewForConfigAndClient(cfg.REST, shared)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	a.discovery = memory.NewMemCacheClient(a.api.Discovery())
	a.mapper = restmapper.NewDeferredDiscoveryRESTMapper(a.discovery)
	return a, nil
}

// Apply writes what differs, in the order of the stages. It waits for Helm's hooks and for webhooks, and not for health.
// While the Source's update is in the phase Applying, it stops at the first stage that fails, and runs Jobs again
// that had failed before. Otherwise it corrects drift, and applies all that it can.
func (a *Applier) Apply(ctx context.Context, contents *render.Contents) error {
	p := a.begin()
	if update := a.cfg.Source.Status.Update; update != nil && update.Phase == delivery.Applying {
		p.mode = updating
	}
	return contents.Conceal(p.apply(ctx, contents))
}

// Revert is Apply for an undo, during which new pods may be gated. It runs no hook and waits for no pod to start,
// rolls Helm releases back, and applies all that it can.
func (a *Applier) Revert(ctx context.Context, contents *render.Contents) error {
	p := a.begin()
	p.mode = reverting
	return contents.Conceal(p.apply(ctx, contents))
}

// mode is why a revision is applied.
type mode int

const (
	correcting mode = iota
	updating
	reverting
)

// pass is one call of the Applier, with what it has looked up.
type pass struct {
	*Applier
	source *delivery.Source
	mode   mode
	// since is when the phase of the update began; zero without one. What failed earlier is not its failure.
	since time.Time

	// declared are the objects of the revision that is read, but for those of Compose projects.
	declared map[delivery.Item]*object
	// places are the files of its plain manifests.
	places map[delivery.Item]string

	sources     memo[[]delivery.Source]
	autoscalers memo[[]delivery.Item]
	holders     memo[map[string]delivery.Item]
	podSpecs    memo[string]

	mu       sync.Mutex
	warnings []string
	// schemaChanged is when this pass updated the definition of a kind.
	schemaChanged map[schema.GroupKind]time.Time
}

func (a *Applier) begin() *pass {
	p := &pass{Applier: a, source: a.cfg.Source, schemaChanged: map[schema.GroupKind]time.Time{}}
	if update := p.source.Status.Update; update != nil {
		p.since = update.Since.Time
	}
	return p
}

// timeout ends a little before the context, so that the error says what was waited for.
func (p *pass) timeout(ctx context.Context) time.Duration {
	timeout := cmp.Or(p.source.Spec.Timeout.Duration, delivery.DefaultTimeout)
	if deadline, has := ctx.Deadline(); has {
		return min(timeout, time.Until(deadline)-2*time.Second)
	}
	return timeout
}

func (p *pass) apply(ctx context.Context, contents *render.Contents) error {
	r, err := p.read(ctx, contents)
	if err != nil {
		return err
	}
	var releases sync.WaitGroup
	failures := make([]error, len(r.releases))
	steps := []func() error{
		func() error { return p.writeStages(ctx, r.standalone(), namespaces, namespaces) },
		func() error { return p.createNamespaces(ctx, r.implied) },
		func() error { return p.writeStages(ctx, r.standalone(), definitions, configuration) },
	}
	for i, rel := range r.releases {
		steps = append(steps, func() error {
			done := make(chan error, 1)
			releases.Go(func() {
				failures[i] = p.applyRelease(ctx, rel)
				done <- failures[i]
			})
			select {
			case err := <-done:
				failures[i] = nil
				return err
			case <-time.After(hookPatience):
				return nil
			}
		})
	}
	for _, model := range contents.Projects {
		steps = append(steps, func() error { return p.applyProject(ctx, model) })
	}
	steps = append(steps, func() error { return p.writeStages(ctx, r.objects, workloadStage, customResources) })
	err = p.inTurn(steps)
	releases.Wait()
	return errors.Join(err, errors.Join(failures...), p.unblockAll(ctx, r.all()))
}

// inTurn runs steps one after the other. An update ends at the first that fails.
func (p *pass) inTurn(steps []func() error) error {
	var errs []error
	for _, step := range steps {
		if err := step(); err != nil {
			if errs = append(errs, err); p.mode == updating {
				break
			}
		}
	}
	return errors.Join(errs...)
}

// each calls f for all items, several at a time, and returns all errors.
func each[T any](items []T, f func(int, T) error) error {
	var group errgroup.Group
	group.SetLimit(parallel)
	errs := make([]error, len(items))
	for i, item := range items {
		group.Go(func() error {
			errs[i] = f(i, item)
			return nil
		})
	}
	return errors.Join(append(errs, group.Wait())...)
}

// eachObject is each, with one CustomResourceDefinition at a time. A large one takes a small peer seconds of CPU.
// Together, each would take as long as all, and the API server ends a write after 34 s.
func eachObject(objects []*object, f func(int, *object) error) error {
	turn := make(chan struct{}, 1)
	return each(objects, func(i int, o *object) error {
		if kindOf(o) == kindDefinition {
			turn <- struct{}{}
			defer func() { <-turn }()
		}
		return f(i, o)
	})
}

func filter[T any](items []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !keep(item) })
}

// until calls try until it is done, or for that long. It returns the error of the last call.
func until(ctx context.Context, patience time.Duration, try func() (done bool, err error)) error {
	deadline := time.Now().Add(patience)
	for delay := 20 * time.Millisecond; ; delay = min(2*delay, time.Second) {
		done, err := try()
		if done || time.Now().After(deadline) {
			return err
		}
		if backoff.Sleep(ctx, delay); ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
	}
}

// memo looks each key up once, unless that fails.
type memo[T any] struct {
	mu     sync.Mutex
	values map[string]T
}

func (m *memo[T]) get(key string, load func() (T, error)) (T, error) {
	m.mu.Lock()
	value, known := m.values[key]
	m.mu.Unlock()
	if known {
		return value, nil
	}
	value, err := load()
	if err == nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.values == nil {
			m.values = map[string]T{}
		}
		m.values[key] = value
	}
	return value, err
}
