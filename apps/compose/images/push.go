package images

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
)

var errSeveralPlatforms = errors.New("an image of several platforms cannot be pushed: use `podman manifest push`")

// PushOptions are the flags of `push`.
type PushOptions struct {
	IgnoreFailures bool
}

// Push sends the built images of the named services, or of all, from this machine's Podman to their registries.
func (c *Catalog) Push(ctx context.Context, services []string, o PushOptions) error {
	var failures []error
	for _, g := range c.groups(services) {
		if g.source == nil || g.source.Image == "" {
			c.say("%s Skipped: only an image with the keys build and image is pushed", g)
			continue
		}
		err := errSeveralPlatforms
		if len(g.source.Build.Platforms) <= 1 {
			err = c.push(ctx, *g.source)
		}
		switch {
		case err == nil:
		case o.IgnoreFailures && ctx.Err() == nil:
			c.say("Image %s Skipped: %v", g.written(), err)
		default:
			failures = append(failures, fmt.Errorf("push service %s: %w", g.source.Name, err))
		}
	}
	return errors.Join(failures...)
}

// push sends the image of a service under its own name, and under those of build.tags.
func (c *Catalog) push(ctx context.Context, s types.ServiceConfig) error {
	built, err := wantedBy(c.Project, s)
	if err != nil {
		return err
	}
	if has, err := c.Builder.has(ctx, built.names[0]); err != nil {
		return err
	} else if !has {
		return fmt.Errorf("this machine's Podman has no image %s: run `rookery compose build %s` first", s.Image, s.Name)
	}
	for _, text := range slices.Concat([]string{s.Image}, s.Build.Tags) {
		names, err := qualify(text)
		if err != nil {
			return fmt.Errorf("build.tags: %q: %w", text, err)
		}
		to := wanted{names: names}
		if !to.hasRegistry() {
			c.say("Image %s Skipped: it has no registry", text)
			continue
		}
		c.say("Image %s Pushing", text)
		if err := c.Builder.run(ctx, nil, nil, "push", "--quiet", built.names[0], "docker://"+to.name()); err != nil {
			return err
		}
		c.say("Image %s Pushed", text)
	}
	return nil
}
