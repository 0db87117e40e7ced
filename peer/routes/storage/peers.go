package storage

import (
	"context"
	"io"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// peers is this daemon in the place of the client that the commands give to the packages kept, promote, transfer and
// save.
type peers struct{ cfg *Config }

func (s *Server) peers() peers { return peers{&s.cfg} }

func (p peers) Self(context.Context) (string, error) { return p.cfg.Self, nil }

func (p peers) Promotion(ctx context.Context, volume string) (inventory.Promotion, error) {
	return p.cfg.Volumes.Costs(ctx, volume)
}

func (p peers) Volumes(ctx context.Context) ([]inventory.Volume, error) {
	return p.cfg.Volumes.List(ctx)
}

func (p peers) Backup(ctx context.Context) (*backup.Backup, error) {
	return p.cfg.Take(ctx, true)
}

func (p peers) ReadVolume(ctx context.Context, volume string) (io.ReadCloser, error) {
	return p.cfg.Files.Archive(ctx, volume)
}

func (p peers) FillVolume(ctx context.Context, volume string, archive io.Reader) error {
	return p.cfg.Files.FillVolume(ctx, volume, archive)
}

func (p peers) VolumeDeleted(ctx context.Context, volume string) (bool, error) {
	return p.cfg.Files.Deleted(ctx, volume)
}
