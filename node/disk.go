package node

import (
	"context"
	"errors"
	"io"
	"maps"
	"path/filepath"
	"slices"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/node/images"
)

// newImages is the manager of this peer's images. Its memory is beside the pods' files.
func (a *Agent) newImages() (*images.Manager, error) {
	return images.New(images.Config{
		Engine: a.cfg.Runtime, Sources: a.cfg.Sources, File: ImagesFile(a.cfg.Dir), Disk: a.imageDisk,
		Named: a.namedImages, Changed: func() { a.node.kick(); a.copies.Changed() },
		Ahead: func() map[images.Use]bool { return a.copies.Kept() }, Mounted: a.mountedImage, EvictAt: a.evictAt,
		Short: func(message string) {
			a.log.Warn(message)
			a.events.Event(a.nodeRef(), v1.EventTypeWarning, "FreeDiskSpaceFailed", message)
		},
		Policy: a.cfg.Images, Logger: a.log,
	})
}

// ImagesFile is where the agent with that [Config.Dir] remembers what it knows of images.
func ImagesFile(dir string) string { return filepath.Join(dir, "images.json") }

func (a *Agent) nodeRef() *v1.ObjectReference {
	return &v1.ObjectReference{Kind: "Node", Name: a.cfg.Name, UID: types.UID(a.cfg.Name)} // the UID as kubelet's
}

// imageDisk measures the file system that images and containers are on.
func (a *Agent) imageDisk() (images.Disk, error) {
	a.node.mu.Lock()
	dir := a.node.info.StoreDir
	a.node.mu.Unlock()
	if dir == "" {
		return images.Disk{}, errors.New("it is not known yet where images are kept")
	}
	d, err := a.cfg.System.Space(dir)
	return images.Disk{Total: d.Size, Free: d.Free}, err
}

// namedImages are those of the pods that are bound here.
func (a *Agent) namedImages() []string {
	var out []string
	for _, snap := range a.snapshots() {
		out = slices.AppendSeq(append(out, imageRefs(snap.pod)...), maps.Values(snap.ran))
	}
	return out
}

// Reclaim removes images that nothing here needs, the least recently used first, and returns
// how many bytes they had: for a disk under pressure. What was loaded by hand stays, and so do copies for pods that may come.
func (a *Agent) Reclaim(ctx context.Context) (freed int64, err error) { return a.images.Reclaim(ctx) }

// OfferImage is what this peer has of an image that another one wants.
func (a *Agent) OfferImage(ctx context.Context, w images.Wanted) (images.Offer, error) {
	return a.images.Offer(ctx, w)
}

// LoadImage reads an archive that a person brought into the engine and returns the names
// it had. Its image is never removed to free space.
func (a *Agent) LoadImage(ctx context.Context, archive io.Reader) ([]string, error) {
	return a.images.Load(ctx, archive)
}
