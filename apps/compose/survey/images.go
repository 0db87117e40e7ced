package survey

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/apps/compose/images"
)

// setImages puts the choices into the site, with the logins that they need.
func (s *Survey) setImages(ctx context.Context) (err error) {
	s.Site.Images, s.Site.Logins = s.catalog.Images(), map[string][]byte{}
	if s.unasked != nil {
		if s.Site.Images, err = s.catalog.Guess(); err != nil {
			return err
		}
	}
	for _, image := range s.Site.Images {
		if image.Login == "" || s.Site.Logins[image.Login] != nil {
			continue
		}
		login, err := s.login(ctx, image)
		if err != nil {
			return err
		}
		if login != nil { // else the translation refuses the service
			s.Site.Logins[image.Login] = login
		}
	}
	return nil
}

// Missing returns those of the services, or of all for none, whose image no peer has. It is empty if that is not known.
func (s *Survey) Missing(services []string) []string {
	if s.unasked != nil {
		return nil
	}
	return slices.DeleteFunc(s.selected(services), func(name string) bool { return s.Site.Images[name].Reference != "" })
}

func (s *Survey) selected(services []string) []string {
	if len(services) == 0 {
		return s.catalog.Project.ServiceNames()
	}
	return slices.Sorted(slices.Values(services))
}

// Provide pulls and builds what the services, or all for none, need to start, and updates the site. If the peers may
// not be asked, they pull for themselves when the pods start.
func (s *Survey) Provide(ctx context.Context, services []string, policy images.Policy) error {
	if s.unasked == nil {
		if err := s.catalog.Provide(ctx, services, policy); err != nil {
			return err
		}
		return s.setImages(ctx)
	}
	if policy.Pull == types.PullPolicyAlways {
		return s.cannot("pull")
	}
	for _, name := range s.selected(services) {
		service := s.catalog.Project.Services[name]
		if service.Build != nil && (policy.Build || service.Image == "" && s.Site.Images[name].Reference == "") {
			return fmt.Errorf("service %s: %w; or push its image to a registry, and name that in `image`", name, s.cannot("build"))
		}
	}
	return nil
}

// Pull is `compose pull`.
func (s *Survey) Pull(ctx context.Context, services []string, o images.PullOptions) error {
	if s.unasked != nil {
		return s.cannot("pull")
	}
	s.catalog.Stored = s.Site.Logins
	return s.keep(ctx, s.catalog.Pull(ctx, services, o))
}

// Build is `compose build`.
func (s *Survey) Build(ctx context.Context, services []string, o images.BuildOptions) error {
	if s.unasked != nil {
		return s.cannot("build")
	}
	return s.keep(ctx, s.catalog.Build(ctx, services, o))
}

// Push is `compose push`.
func (s *Survey) Push(ctx context.Context, services []string, o images.PushOptions) error {
	return s.catalog.Push(ctx, services, o)
}

// Remove is [images.Catalog.Remove].
func (s *Survey) Remove(ctx context.Context, services []string, o images.RemoveOptions, keep func(image, why string)) error {
	if s.unasked != nil {
		return s.cannot("remove")
	}
	return s.catalog.Remove(ctx, services, o, keep)
}

// keep records new choices for the next `up`, also if others have failed. Before the first, the tags alone tell it.
func (s *Survey) keep(ctx context.Context, failure error) error {
	if s.record.stored != nil && ctx.Err() == nil {
		failure = errors.Join(failure, s.Save(ctx))
	}
	if failure != nil {
		return failure
	}
	return s.setImages(ctx)
}

func (s *Survey) cannot(verb string) error {
	return fmt.Errorf("cannot %s images for the peers: %w", verb, s.unasked)
}
