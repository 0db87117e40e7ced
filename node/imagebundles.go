package node

import (
	"context"
	"io"

	"github.com/rundigitalplatform/rookery/runtime"
)

// LoadImageWithDigests is [Agent.LoadImage] for an archive whose images' names by digest are known, by id.
func (a *Agent) LoadImageWithDigests(ctx context.Context, archive io.Reader, digests map[string][]string) error {
	if _, err := a.images.Load(ctx, archive); err != nil {
		return err
	}
	a.images.Know(digests)
	return nil
}

// KeptImages lists the images that are here, and tells of each id whether it is safe from garbage collection.
func (a *Agent) KeptImages(ctx context.Context) (all []runtime.Image, stays func(id string) bool) {
	a.images.Reread(ctx)
	return a.images.List(), a.images.Stays
}

// ReleaseImages leaves images that were loaded by hand to garbage collection.
func (a *Agent) ReleaseImages(ctx context.Context, ids []string) {
	a.images.Reread(ctx)
	a.images.Release(ids)
}
