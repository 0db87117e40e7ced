package deploy

import (
	"cmp"
	"context"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/adopt"
	"github.com/rundigitalplatform/rookery/apps/compose/fill"
)

// Adopt is [Project.Up] for a project that another engine has run: its claims begin with the files of the original's
// volumes, and its services with the original's images. o.Amend and o.BeforeStart are replaced.
func (p *Project) Adopt(ctx context.Context, original *adopt.Original, o UpOptions) error {
	adoption, err := original.Begin(ctx, fill.Filler{API: p.api}, p.Namespace)
	if err != nil {
		return err
	}
	if o.Images.Policy.Adopted, err = adoption.Images(ctx); err != nil {
		return err
	}
	if original.MapsOwners() { // the services would see other owners than they have
		o.Folders = cmp.Or(o.Folders, compose.CopiedFolders)
	}
	o.Amend, o.BeforeStart = adoption.Amend, adoption.BeforeStart
	return p.Up(ctx, adoption.Model(), o)
}

// noticeOriginal adds findings about volumes of this machine's Docker or Podman that a plain `up` would leave behind.
func (u *upgrade) noticeOriginal(ctx context.Context) error {
	return adopt.Notice(ctx, u.filler(), u.model, u.plan, u.survey.Site.Claims, adopt.VolumePlaces(u.client.Podman))
}
