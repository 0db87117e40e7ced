package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	goruntime "runtime"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/internal/thread"
)

// BuildOptions are the flags of `build`.
type BuildOptions struct {
	Args                       []string // KEY=VALUE, or KEY for its value in the environment
	SSH                        []string // as for podman build --ssh
	NoCache, Pull, Quiet, Push bool
}

// Build builds the images of the named services, or of all, and gives them to the peers. The next `up` runs them.
func (c *Catalog) Build(ctx context.Context, services []string, o BuildOptions) error {
	groups := slices.DeleteFunc(c.groups(services), func(g group) bool { return g.source == nil })
	if len(groups) == 0 {
		c.say("No services to build")
	}
	return c.buildAll(ctx, groups, o)
}

// builds is one run of several builds.
type builds struct {
	*Catalog
	options BuildOptions
	done    map[string]bool // by key; false while those that it needs are built
}

// buildAll builds one after the other, so that their output can be read. Dependencies come first, because a
// Dockerfile may begin with the image of a service that its own depends on.
func (c *Catalog) buildAll(ctx context.Context, groups []group, o BuildOptions) error {
	if len(groups) == 0 {
		return nil
	}
	b := builds{c, o, map[string]bool{}}
	return c.Project.ForEachService(nil, func(name string, _ *types.ServiceConfig) error {
		if i := slices.IndexFunc(groups, func(g group) bool { return g.source.Name == name }); i >= 0 {
			return b.build(ctx, groups[i])
		}
		return nil
	})
}

func (b builds) build(ctx context.Context, g group) error {
	if finished, begun := b.done[g.key()]; finished {
		return nil
	} else if begun {
		return fmt.Errorf("service %s: its additional_contexts lead back to itself", g.source.Name)
	}
	b.done[g.key()] = false
	contexts, err := b.buildContexts(ctx, g)
	if err != nil {
		return err
	}
	b.say("Image %s Building", g.names[0])
	if err := b.buildPlatforms(ctx, g, contexts); err != nil {
		return fmt.Errorf("build service %s: %w", g.source.Name, err)
	}
	b.say("Image %s Built", g.names[0])
	b.done[g.key()] = true
	return nil
}

// buildContexts returns the additional contexts as Podman takes them. It builds the services that they name.
func (b builds) buildContexts(ctx context.Context, g group) (map[string]string, error) {
	contexts := maps.Clone(g.source.Build.AdditionalContexts)
	for _, name := range slices.Sorted(maps.Keys(contexts)) {
		service, isService := strings.CutPrefix(contexts[name], types.ServicePrefix)
		if !isService {
			continue
		}
		s, found := b.Project.AllServices()[service]
		w, err := wantedBy(b.Project, s)
		if !found || s.Build == nil || err != nil {
			return nil, fmt.Errorf("service %s: additional_contexts names %s, which builds no image", g.source.Name, service)
		}
		if err := b.build(ctx, group{wanted: w, services: []types.ServiceConfig{s}, source: &s}); err != nil {
			return nil, err
		}
		contexts[name] = "docker-image://" + w.names[0]
	}
	return contexts, nil
}

func (b builds) buildPlatforms(ctx context.Context, g group, contexts map[string]string) error {
	platforms, err := platformsFor(*g.source, b.Answers, goruntime.GOARCH)
	if err != nil {
		return err
	}
	scratch, err := os.MkdirTemp("", "rookery-build-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	r := recipe{
		project: b.Project, service: *g.source, name: g.names[0], series: series(b.Namespace, g.source.Name),
		contexts: contexts, options: b.options, scratch: scratch, overSocket: b.Builder.remote() != "",
	}
	for _, r.platform = range platforms {
		if err := thread.Run(func() error { return b.run(ctx, r) }); err != nil {
			return err
		}
		if err := b.distribute(ctx, g, r, len(platforms) > 1); err != nil {
			return fmt.Errorf("give the image to the peers: %w", err)
		}
	}
	if !b.options.Push || !g.hasRegistry() {
		return nil
	}
	if len(platforms) > 1 {
		return errSeveralPlatforms
	}
	return b.push(ctx, *g.source)
}

// run may change its thread.
func (b builds) run(ctx context.Context, r recipe) error {
	if b.WithPath != nil && os.Geteuid() == 0 {
		if err := r.stage(b.WithPath); err != nil {
			return err
		}
	}
	args, err := r.arguments()
	if err != nil {
		return err
	}
	if err := b.fetchBases(ctx, r); err != nil {
		return err
	}
	if b.options.Quiet || b.Progress == io.Discard {
		return b.Builder.run(ctx, nil, nil, args...)
	}
	return b.Builder.run(ctx, b.Progress, b.Progress, args...)
}

// platformsFor are those to build for: of the service's, the ones that peers have; this machine's last, so that it
// keeps the tag here. An empty one is this machine's.
func platformsFor(s types.ServiceConfig, peers []facts.Peer, own string) ([]string, error) {
	var have []string
	for _, p := range peers {
		if p.Answered() {
			have = append(have, p.Architecture)
		}
	}
	switch {
	case len(have) == 0:
		return nil, errors.New("no peer answers that could take the image: see `rookery status`")
	case s.Platform != "":
		return []string{s.Platform}, nil
	case len(s.Build.Platforms) == 0 && slices.Contains(have, own):
		return []string{""}, nil
	case len(s.Build.Platforms) == 0:
		return []string{"linux/" + have[0]}, nil
	}
	var foreign, native []string
	for _, platform := range s.Build.Platforms {
		if architecture := architectureOf(platform); architecture == own && slices.Contains(have, own) {
			native = []string{platform}
		} else if slices.Contains(have, architecture) {
			foreign = append(foreign, platform)
		}
	}
	if len(foreign)+len(native) == 0 {
		return nil, fmt.Errorf("no peer has one of its platforms: add linux/%s to build.platforms", have[0])
	}
	return slices.Concat(foreign, native), nil
}

// distribute loads what was just built on the peers that lack it, and makes it the choice. ownOnly: just on those of
// its architecture.
func (b builds) distribute(ctx context.Context, g group, r recipe, ownOnly bool) error {
	id, err := b.Builder.id(ctx, r.name)
	if err != nil {
		return err
	}
	names, err := r.names()
	if err != nil {
		return err
	}
	architecture := cmp.Or(architectureOf(r.platform), goruntime.GOARCH)
	lacking := func() (peers []string, err error) {
		answers, err := b.Peers.Survey(ctx, "", facts.Question{Images: []string{r.name}})
		for _, p := range answers {
			image, found := p.Images[r.name]
			if found {
				b.learn(p.Name, r.name, image)
			}
			if knows(p, []string{r.name}) && image.ID != id && (!ownOnly || p.Architecture == architecture) {
				peers = append(peers, p.Name)
			}
		}
		return peers, err
	}
	peers, err := lacking()
	if err != nil {
		return err
	}
	if len(peers) > 0 {
		b.say("Image %s Sending to %s", r.name, strings.Join(peers, ", "))
		if err := b.send(ctx, names, peers, ownOnly); err != nil {
			return err
		}
		if _, err := lacking(); err != nil {
			return err
		}
	}
	all := g.candidates(b.Answers)
	i := slices.IndexFunc(all, func(c candidate) bool { return c.ID == id })
	if i < 0 {
		return fmt.Errorf("none of them has %s as %.19s afterwards: run this again", r.name, id)
	}
	b.Choices[g.key()] = g.settle(b.Answers, b.Choices[g.key()], all[i])
	return nil
}

// send uploads the image once for all peers, or else to each of these.
func (b builds) send(ctx context.Context, names, peers []string, each bool) error {
	if !each && len(peers) > 1 {
		peers = []string{""}
	}
	for _, peer := range peers {
		err := b.Builder.save(ctx, names, func(archive io.Reader) error { return b.Peers.Load(ctx, peer, archive) })
		if err != nil {
			return err
		}
	}
	return nil
}
