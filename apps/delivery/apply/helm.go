package apply

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"helm.sh/helm/v4/pkg/action"
	"helm.sh/helm/v4/pkg/kube"
	helmrelease "helm.sh/helm/v4/pkg/release"
	"helm.sh/helm/v4/pkg/release/common"
	releasev1 "helm.sh/helm/v4/pkg/release/v1"
	"helm.sh/helm/v4/pkg/storage"
	"helm.sh/helm/v4/pkg/storage/driver"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/workloads"
)

const (
	// maxHistory is Flux's: each revision is a Secret with the whole chart, in the memory of every peer.
	maxHistory = 5
	// helmPatience is twice the default timeout of Helm's own command. What it leaves pending for longer was killed.
	helmPatience = 10 * time.Minute
)

// helm is Helm's configuration for a release, with a client of ours.
func (p *pass) helm(client *helmClient) *action.Configuration {
	cfg := action.NewConfiguration(action.ConfigurationSetLogger(slog.DiscardHandler)) // it logs unconcealed errors
	cfg.RESTClientGetter, cfg.KubeClient, cfg.Releases = client, client, p.store(client.release.Namespace)
	cfg.HookOutputFunc = func(_, _, _ string) io.Writer { return io.Discard }
	return cfg
}

func (p *pass) labelsFor(rel *release) map[string]string {
	return map[string]string{
		workloads.SourceLabel: p.source.Owner(), delivery.DigestLabel: digestLabel(rel.digest, rel.history.last().version+1),
	}
}

// dryRunRelease renders the next revision. Helm gets a copy of the last one that is not pending.
func (p *pass) dryRunRelease(ctx context.Context, rel *release) (*releasev1.Release, error) {
	cfg := p.helm(&helmClient{ctx: ctx, pruning: &pruning{pass: p}, release: rel.item, rendering: true})
	memory := driver.NewMemory()
	memory.SetNamespace(rel.item.Namespace)
	cfg.Releases = storage.Init(memory)
	if rel.history.installed() {
		last, err := p.stored(rel.item, rel.history.last().version)
		if err != nil {
			return nil, err
		}
		last.Info.Status = common.StatusDeployed
		if err := cfg.Releases.Create(last); err != nil {
			return nil, err
		}
	}
	return p.installOrUpgrade(ctx, cfg, rel, action.DryRunServer)
}

// installOrUpgrade leaves it to the client to end with the context: Helm would return, and go on writing the history.
// Package render has checked the values against the schema.
func (p *pass) installOrUpgrade(ctx context.Context, cfg *action.Configuration, rel *release,
	dryRun action.DryRunStrategy) (*releasev1.Release, error) {
	cfg.Capabilities = rel.capabilities
	if !rel.history.installed() {
		i := action.NewInstall(cfg)
		i.ReleaseName, i.Namespace, i.Labels, i.DryRunStrategy = rel.item.Name, rel.item.Namespace, p.labelsFor(rel), dryRun
		i.WaitStrategy, i.DisableHooks = kube.HookOnlyStrategy, p.mode == reverting
		i.Replace, i.SkipCRDs, i.TakeOwnership, i.SkipSchemaValidation = true, true, true, true
		cfg.Releases.MaxHistory = maxHistory
		return asRelease(i.RunWithContext(context.WithoutCancel(ctx), cloneChart(rel.chart), rel.values))
	}
	u := action.NewUpgrade(cfg)
	u.Namespace, u.Labels, u.DryRunStrategy, u.MaxHistory = rel.item.Namespace, p.labelsFor(rel), dryRun, maxHistory
	u.WaitStrategy, u.DisableHooks = kube.HookOnlyStrategy, p.mode == reverting
	u.ResetValues, u.TakeOwnership, u.SkipSchemaValidation, u.ServerSideApply = true, true, true, "true"
	return asRelease(u.RunWithContext(context.WithoutCancel(ctx), rel.item.Name, cloneChart(rel.chart), rel.values))
}

// applyRelease makes a new revision only if the chart or the values differ from the deployed one.
func (p *pass) applyRelease(ctx context.Context, rel *release) (err error) {
	defer func() { err = p.about(rel.item, err) }()
	if rel.upToDate() {
		return errors.Join(p.adoptRelease(ctx, rel), p.writeStages(ctx, rel.objects, namespaces, customResources))
	}
	client := (&pruning{pass: p}).newHelmClient(ctx, rel.item, rel.digest)
	if client.before, err = p.storedItems(rel.item, rel.history.present()); err != nil {
		return err
	}
	if err := p.endPending(rel); err != nil {
		return err
	}
	if rel.same != 0 {
		return client.end(p.rollBack(p.helm(client), rel))
	}
	_, err = p.installOrUpgrade(ctx, p.helm(client), rel, action.DryRunNone)
	return client.end(err)
}

// adoptRelease takes over the last revision from another Source. A new one would run hooks, and generate new passwords.
func (p *pass) adoptRelease(ctx context.Context, rel *release) error {
	last := rel.history.last()
	if last.owner == p.source.Owner() {
		return nil
	}
	secret := newItem(kindSecret, rel.item.Namespace, last.secret)
	return p.setOwner(ctx, secret, &metav1.ObjectMeta{Name: secret.Name}, new(p.source.Owner()))
}

// endPending marks the revision of a killed run as failed. Helm refuses to go on from one that is pending.
func (p *pass) endPending(rel *release) error {
	last := rel.history.last()
	if !last.status.IsPending() && last.status != common.StatusUninstalling {
		return nil
	}
	stored, err := p.stored(rel.item, last.version)
	if err != nil {
		return err
	}
	ours := last.digest != "" || !last.status.IsPending()
	if !ours && time.Since(stored.Info.LastDeployed) < helmPatience {
		return fmt.Errorf("it is %s by a helm command: it is taken over when that ends, or after %s", last.status, helmPatience)
	}
	stored.SetStatus(common.StatusFailed, "Interrupted")
	return p.store(rel.item.Namespace).Update(stored)
}

func (p *pass) rollBack(cfg *action.Configuration, rel *release) error {
	r := action.NewRollback(cfg)
	r.Version, r.MaxHistory, r.ServerSideApply = rel.same, maxHistory, "true"
	r.WaitStrategy, r.DisableHooks = kube.HookOnlyStrategy, p.mode == reverting
	cfg.Releases.Driver = labelling{cfg.Releases.Driver, rel.history.last().version + 1, p.labelsFor(rel)}
	return r.Run(rel.item.Name)
}

// labelling gives one revision its labels from its first write on. A rollback has no option for that.
type labelling struct {
	driver.Driver
	version int
	labels  map[string]string
}

// Create implements driver.Driver. Helm keeps the release that it is given, and updates that.
func (l labelling) Create(key string, rel helmrelease.Releaser) error {
	if created, is := rel.(*releasev1.Release); is && created.Version == l.version {
		created.Labels = l.labels
	}
	return l.Driver.Create(key, rel)
}

// pruneRelease uninstalls a release, and returns those of its objects that stay.
func (x *pruning) pruneRelease(ctx context.Context, item delivery.Item) ([]delivery.Item, error) {
	h, err := x.history(ctx, item)
	if h.last().owner != x.source.Owner() {
		return nil, err
	}
	if x.source.Spec.Prune == delivery.PruneNever {
		return []delivery.Item{item}, nil
	}
	client := x.newHelmClient(ctx, item, "")
	if client.before, err = x.storedItems(item, h.present()); err != nil {
		return nil, err
	}
	update := x.source.Status.Update
	u := action.NewUninstall(x.helm(client))
	u.WaitStrategy, u.IgnoreNotFound = kube.HookOnlyStrategy, true
	u.DisableHooks = !h.installed() || update != nil && len(update.Restore) > 0 // new pods are gated meanwhile
	u.KeepHistory = true                                                        // until all objects are dealt with
	if h.last().status != common.StatusUninstalled {
		_, err := u.Run(item.Name)
		if err := client.end(errors.Join(err, client.failure)); err != nil {
			return nil, err
		}
	} else if client.before, err = x.storedItems(item, h[len(h)-1:]); err != nil {
		return nil, err
	}
	retained, err := client.drop(client.before)
	if err != nil {
		return retained, err
	}
	u.KeepHistory = false
	_, err = u.Run(item.Name)
	return retained, err
}
