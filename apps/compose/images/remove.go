package images

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

// RemoveOptions say which images `down --rmi` removes.
type RemoveOptions struct {
	// All takes also the images that the key image names. Otherwise only those of builds without that key go.
	All bool
	// Users has the references of all images that workloads of the cluster name, each with one such workload.
	Users  map[string]string
	DryRun bool
}

// Remove takes the images of the named services, or of all, from the peers that answer, and from the Podman that built
// them. It leaves an image that is in use or that could not be had again, and tells keep why.
func (c *Catalog) Remove(ctx context.Context, services []string, o RemoveOptions, keep func(image, why string)) error {
	var failures []error
	for _, g := range c.groups(services) {
		if !o.All && (g.source == nil || g.source.Image != "") {
			continue
		}
		found := g.candidates(c.Answers)
		if user := g.userAmong(o.Users, found); user != "" {
			keep(g.written(), user+" uses it")
		} else if g.source == nil && slices.ContainsFunc(found, func(c candidate) bool { return c.Loaded }) {
			keep(g.written(), "it was loaded by hand, and no registry may have it")
		} else if o.DryRun {
			c.say("Image %s would be removed", g.written())
		} else if err := c.remove(ctx, g, found, keep); err != nil {
			failures = append(failures, fmt.Errorf("remove image %s: %w", g.written(), err))
		}
	}
	return errors.Join(failures...)
}

// userAmong returns a workload that names the image by one of its names, its digest or its ID; "" if none does.
func (w wanted) userAmong(users map[string]string, found []candidate) string {
	for reference, user := range users {
		name, digest, _ := strings.Cut(reference, "@")
		names, _ := qualify(name) // one that is not valid names no image
		if slices.ContainsFunc(names, func(name string) bool { return slices.Contains(w.names, name) }) ||
			slices.ContainsFunc(found, func(c candidate) bool { return digest == c.ID || digest == c.Digest }) {
			return user
		}
	}
	return ""
}

func (c *Catalog) remove(ctx context.Context, g group, found []candidate, keep func(image, why string)) error {
	removal := facts.Removal{Names: slices.Clone(g.names)}
	if g.source != nil {
		tags, _ := recipe{name: g.names[0], service: *g.source}.names() // no build has had names that are not valid
		removal.Names = append(removal.Names, tags...)
	}
	for _, image := range found {
		removal.IDs = append(removal.IDs, image.ID)
	}
	answers, failures := make([]facts.Removed, len(c.Answers)), make([]error, len(c.Answers))
	var all sync.WaitGroup
	for i, peer := range c.Answers {
		switch {
		case len(found) == 0:
		case !peer.Answered():
			answers[i].Kept = "the peer does not answer"
		default: // also one without the name may have a copy
			all.Go(func() { answers[i], failures[i] = c.Peers.Remove(ctx, peer.Name, removal) })
		}
	}
	all.Wait()
	removed := false
	for i, answer := range answers {
		if removed = removed || answer.Any; answer.Kept != "" {
			keep(g.written(), fmt.Sprintf("on %s, %s", c.Answers[i].Name, answer.Kept))
		} else if failures[i] != nil {
			failures[i] = fmt.Errorf("%s: %w", c.Answers[i].Name, failures[i])
		}
	}
	if removed {
		c.say("Image %s Removed", g.written())
	}
	if g.source != nil {
		failures = append(failures, c.Builder.forget(ctx, g.names[0]))
	}
	return errors.Join(failures...)
}

// forget removes an image of a Podman that is no peer's. One that is in use stays.
func (b Builder) forget(ctx context.Context, name string) error {
	if _, absent := exec.LookPath("podman"); absent != nil || b.sharesStorage() {
		return nil
	}
	err := b.run(ctx, nil, nil, "rmi", name)
	const unknown, inUse = 1, 2 // podman-rmi(1)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && (exit.ExitCode() == unknown || exit.ExitCode() == inUse) {
		return nil
	}
	return err
}
