package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restic"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/session"
)

var errNoRestic = errors.New("no restic repository is set: run `rookery backup schedule --restic REPOSITORY`")

// withRestic calls do with the repository that access opens; nil: with that of this peer's settings. An error names
// this peer.
func (v *Volumes) withRestic(access *restic.Access, do func(restic.Repository) error) (err error) {
	r := restic.Repository{Dir: v.cfg.ResticDir}
	if access != nil {
		r.Access = *access
	} else {
		r.Access, err = v.resticAccess()
	}
	if err == nil {
		err = do(r)
	}
	if err != nil {
		return fmt.Errorf("on %s: %w", v.cfg.Self, err)
	}
	return nil
}

func (v *Volumes) resticAccess() (_ restic.Access, err error) {
	settings := v.cfg.Restic
	if v.cfg.SiteRestic != nil {
		settings, err = v.cfg.SiteRestic()
	}
	if err != nil || settings.Address == "" {
		return restic.Access{}, cmp.Or(err, errNoRestic)
	}
	return settings.Access()
}

// homeOf is a client of the peer that has a volume; nil: this one has it.
func (v *Volumes) homeOf(ctx context.Context, name string) (*adminapi.Client, error) {
	home, err := v.Files.Home(ctx, name)
	if err != nil || home == v.cfg.Self {
		return nil, err
	}
	return v.cfg.Remote.Admin(home)
}

// OpenRestic implements [adminapi.Restic].
func (v *Volumes) OpenRestic(ctx context.Context) (opened backup.Repository, err error) {
	err = v.withRestic(nil, func(r restic.Repository) (err error) {
		opened, err = r.Open(ctx)
		return err
	})
	return opened, err
}

// SaveToRestic implements [adminapi.Restic].
func (v *Volumes) SaveToRestic(ctx context.Context, job restic.Job) (saved restic.Saved, err error) {
	switch home, err := v.homeOf(ctx, job.Volume); {
	case err != nil:
		return saved, err
	case home != nil:
		return home.SaveToRestic(ctx, job)
	}
	err = v.withRestic(nil, func(r restic.Repository) error {
		return v.Files.Visit(session.With(ctx, job.Backup), job.Volume, func(dir string, copied bool) (err error) {
			source := restic.Source{Dir: dir, Peer: v.cfg.Self, Copied: copied}
			// A volume that is not in this cache is a local one: the copier would not have found it either.
			if pv, err := v.Survey.PVs.Get(job.Volume); err == nil && volume.Kind(pv) == volume.KindReplicated {
				_, source.Linked = v.Opened(pv)
			}
			saved, err = r.Save(ctx, job, source)
			return err
		})
	})
	return saved, err
}

// RestoreFromRestic implements [adminapi.Restic].
func (v *Volumes) RestoreFromRestic(ctx context.Context, request adminapi.ResticRestore) error {
	switch home, err := v.homeOf(ctx, request.Volume); {
	case err != nil:
		return err
	case home != nil:
		return home.RestoreFromRestic(ctx, request)
	}
	err := v.withRestic(request.Access, func(r restic.Repository) error {
		return v.Files.FillWith(ctx, request.Volume, func(dir string) error { return r.Restore(ctx, request.From, dir) })
	})
	if errors.Is(err, errNoRestic) {
		return fmt.Errorf("%w; or restore with --restic-password-file, a flag of `rookery backup restore`", err)
	}
	return err
}

// PruneRestic implements schedule.Restic.
func (v *Volumes) PruneRestic(ctx context.Context, cluster string, expired func(backup string) bool) error {
	return v.withRestic(nil, func(r restic.Repository) error { return r.Prune(ctx, cluster, expired) })
}

// CheckRestic implements schedule.Restic.
func (v *Volumes) CheckRestic(ctx context.Context) error {
	return v.withRestic(nil, func(r restic.Repository) error { return r.Check(ctx) })
}

// ReadRestic is [restic.Repository.ReadPart] on this peer.
func (v *Volumes) ReadRestic(ctx context.Context, part restic.Part) error {
	return v.withRestic(nil, func(r restic.Repository) error { return r.ReadPart(ctx, part) })
}
