package take

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/needs"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Images are those of all peers.
type Images interface {
	// List returns those that peers have for these references, and have not pulled.
	List(ctx context.Context, refs []string) (*backup.Images, error)
	// Open reads a layer, or the configuration of an image. The caller closes it.
	Open(ctx context.Context, blob backup.Blob, config bool) (io.ReadCloser, error)
}

// listImages names in b the images that its state needs. They can be read until ctx ends.
func (t *Taker) listImages(ctx context.Context, b *backup.Backup) error {
	if t.cfg.Images == nil {
		return nil
	}
	refs := map[string]bool{}
	err := raftstore.WalkExport(bytes.NewReader(b.State), func(kv *raftstore.KV) error {
		for _, ref := range needs.Images(needs.Object(kv.Key, kv.Value)) {
			refs[ref] = true
		}
		return nil
	})
	if err == nil {
		b.Images, err = t.cfg.Images.List(ctx, slices.Sorted(maps.Keys(refs)))
	}
	if err != nil {
		return fmt.Errorf("list the images: %w", err)
	}
	b.Blobs = func(blob backup.Blob, config bool) (io.ReadCloser, error) {
		return t.cfg.Images.Open(ctx, blob, config)
	}
	return nil
}
