package volumes

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/moby/sys/mountinfo"
	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/recent"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
)

// FolderPool implements [folder.Machine.Pool].
func (v *Volumes) FolderPool(ctx context.Context, q folder.PoolRequest) (folder.Pool, error) {
	table, err := mountinfo.GetMounts(nil)
	if err != nil {
		return folder.Pool{}, fmt.Errorf("look at what is mounted: %w", err)
	}
	p, err := v.pools.ForFolder(q.Path, table, func(dir string) error { return checkDisk(dir, filepath.Dir(v.cfg.Dir)) })
	if err == nil && p.New && q.Add {
		err = v.pools.AddForFolder(p)
	}
	if err != nil || p.Name == "" || q.Add {
		return p, err
	}
	all, err := v.Survey.Pools(ctx)
	others := map[string]int64{}
	for _, other := range all { // a peer lists its default pool first
		if other.Peer != v.cfg.Self && (other.Name == volume.DefaultPool || other.Name == p.Name) {
			others[other.Peer] = other.Room
		}
	}
	if len(others) > 0 {
		p.Room = min(p.Room, slices.Max(slices.Collect(maps.Values(others))))
	}
	return p, err
}

// Withdrawal is [pools.Set.Withdrawal].
func (v *Volumes) Withdrawal(name string) (*pools.Withdrawal, error) { return v.pools.Withdrawal(name) }

// Head is the newest snapshot that the primary of a replicated volume has.
func (v *Volumes) Head(ctx context.Context, name string) (string, error) {
	pv := v.pools.volume(name)
	if pv == nil {
		return "", volume.ErrMissing
	}
	report, err := v.Copier.Heads(ctx, volume.Home(pv), []string{name})
	return report.Heads[name].Snapshot, err
}

// RunRestorePoints keeps recent restore points of live folders until ctx ends.
func (v *Volumes) RunRestorePoints(ctx context.Context) error {
	return recent.Run(ctx, recent.Config{
		Self: v.cfg.Self, Informers: v.cfg.API.Informers(), Snapshots: v.Snapshots, Copier: v.Copier, Pools: v.pools, Log: v.log,
		Events: v.events.NewRecorder(scheme.Scheme, v1.EventSource{Component: volume.Driver, Host: v.cfg.Self}),
	})
}
