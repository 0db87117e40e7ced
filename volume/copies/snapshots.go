package copies

import (
	"context"
	"fmt"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	snapshotlisters "github.com/kubernetes-csi/external-snapshotter/client/v8/listers/volumesnapshot/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// RunSnapshots looks after the snapshots that users keep (VolumeSnapshotContents) until ctx ends, beside [Copier.Run].
// It is for clusters that have some: the API must know the kind.
func (c *Copier) RunSnapshots(ctx context.Context) error { return c.registry.watchContents(ctx) }

func (reg *registry) watchContents(ctx context.Context) error {
	all := reg.cfg.Snapshots.SnapshotV1().VolumeSnapshotContents()
	informer := cache.NewSharedIndexInformer(cache.ToListWatcherWithWatchListSemantics(&cache.ListWatch{
		ListWithContextFunc:  func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return all.List(ctx, o) },
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) { return all.Watch(ctx, o) },
	}, reg.cfg.Snapshots), &snapshotv1.VolumeSnapshotContent{}, 0, cache.Indexers{})
	err := informer.SetTransform(func(obj any) (any, error) { // to write an object without this leaves it as it is
		if content, ok := obj.(*snapshotv1.VolumeSnapshotContent); ok {
			content.ManagedFields = nil
		}
		return obj, nil
	})
	if err != nil {
		return fmt.Errorf("set up informer: %w", err)
	}
	ended := make(chan struct{})
	go func() { defer close(ended); informer.RunWithContext(ctx) }()
	defer func() { <-ended }()
	stop, err := follow.Watch(ctx, reg.cfg.Log, follow.Handlers{informer: follow.Each(reg.heard)})
	defer stop()
	if err != nil {
		return err
	}
	reg.mu.Lock()
	reg.contents = snapshotlisters.NewVolumeSnapshotContentLister(informer.GetIndexer())
	reg.mu.Unlock()
	reg.Changed()
	<-ctx.Done()
	return nil
}

// writeContent writes the record of a snapshot that was taken, and then its status: that it can be used.
func (reg *registry) writeContent(
	ctx context.Context, content *snapshotv1.VolumeSnapshotContent, r lifecycle.Record,
) (metav1.Object, error) {
	taken, err := volume.ParseSnapshot(r.Epoch().From.Snapshot)
	if err != nil {
		return nil, fmt.Errorf("annotation %s: %w", volume.FromAnnotation, err)
	}
	all := reg.cfg.Snapshots.SnapshotV1().VolumeSnapshotContents()
	volume.WriteContent(content, r)
	if content, err = all.Update(ctx, content, metav1.UpdateOptions{}); err != nil {
		return nil, err
	}
	content.Status = &snapshotv1.VolumeSnapshotContentStatus{
		ReadyToUse: new(true), SnapshotHandle: &r.Name, CreationTime: new(taken.Taken.UnixNano()), RestoreSize: &r.Size,
	}
	return all.UpdateStatus(ctx, content, metav1.UpdateOptions{})
}

// tellFailure writes into the status of a snapshot why it cannot be taken.
func (reg *registry) tellFailure(ctx context.Context, content *snapshotv1.VolumeSnapshotContent, wrong error) error {
	message := wrong.Error()
	if s := content.Status; s != nil && s.Error != nil && s.Error.Message != nil && *s.Error.Message == message {
		return nil
	}
	content.Status = &snapshotv1.VolumeSnapshotContentStatus{
		ReadyToUse: new(false), Error: &snapshotv1.VolumeSnapshotError{Message: &message, Time: new(metav1.Now())},
	}
	_, err := reg.cfg.Snapshots.SnapshotV1().VolumeSnapshotContents().UpdateStatus(ctx, content, metav1.UpdateOptions{})
	return err
}

// Head is the ID of this peer's newest snapshot of a volume; "": it has none. It does not block.
func (c *Copier) Head(name string) string {
	local, _ := c.lookup(name)
	return local.Head.Snapshot
}

// SnapshotRecords are those of the snapshots that users keep, as this peer knows them.
func (c *Copier) SnapshotRecords() (all []lifecycle.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.state.records.sorted {
		if r.Frozen {
			all = append(all, r)
		}
	}
	return all
}
