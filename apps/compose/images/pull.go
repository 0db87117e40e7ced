package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

// PullOptions are the flags of `pull`.
type PullOptions struct {
	// Policy, unless empty, replaces each pull_policy. With "missing", an image that a peer has is left, unless its tag is
	// latest. Without any policy, all are pulled.
	Policy                          string
	IgnoreBuildable, IgnoreFailures bool
}

// Pull gets the images that the registries have now for the named services, or for all. The next `up` runs them.
func (c *Catalog) Pull(ctx context.Context, services []string, o PullOptions) error {
	var pulls []group
	var failures []error
	for _, g := range c.groups(services) {
		policy, _, err := Policy{}.of(g)
		_, present := c.Choices[g.key()]
		stated := slices.ContainsFunc(g.services, func(s types.ServiceConfig) bool { return s.PullPolicy != "" })
		onlyMissing := o.Policy == types.PullPolicyMissing ||
			o.Policy == "" && stated && (policy == types.PullPolicyMissing || policy == types.PullPolicyIfNotPresent)
		switch {
		case err != nil:
			return fmt.Errorf("service %s: %w", g, err)
		case g.source != nil && g.source.Image == "":
			c.say("%s Skipped No image to be pulled", g)
		case g.source != nil && (o.IgnoreBuildable || !g.hasRegistry() || policy == types.PullPolicyBuild):
			c.say("Image %s Skipped Image can be built", g.written())
		case !g.hasRegistry() && !present && !o.IgnoreFailures && policy != types.PullPolicyNever:
			failures = append(failures, fmt.Errorf("service %s: no peer has the image %s, and it has no registry: "+
				"load it with `rookery image load FILE`", g, g.name()))
		case !g.hasRegistry():
			c.say("Image %s Skipped Image has no registry", g.written())
		case policy == types.PullPolicyNever && o.Policy == "":
			c.say("Image %s Skipped Its pull_policy is never", g.written())
		case present && onlyMissing && !strings.HasSuffix(g.name(), ":latest"):
			c.say("Image %s Skipped Image is already present locally", g.written())
		default:
			pulls = append(pulls, g)
		}
	}
	for i, err := range c.pullAll(ctx, pulls) {
		switch g := pulls[i]; {
		case err == nil:
		case ctx.Err() == nil && (o.IgnoreFailures || g.source != nil):
			c.say("Image %s Skipped: %v", g.written(), err)
		default:
			failures = append(failures, fmt.Errorf("service %s: %w", g, err))
		}
	}
	return errors.Join(failures...)
}

// pullAll pulls side by side, which the peers limit, and returns an error for each.
func (c *Catalog) pullAll(ctx context.Context, groups []group) []error {
	failures := make([]error, len(groups))
	var all sync.WaitGroup
	for i, g := range groups {
		all.Go(func() {
			c.say("Image %s Pulling", g.written())
			stop := c.keepSaying(g.written())
			got, err := c.fetch(ctx, g)
			stop()
			if failures[i] = err; err == nil {
				c.pulled(g, got)
				c.say("Image %s Pulled", g.written())
			}
		})
	}
	all.Wait()
	return failures
}

// heartbeat is how often a long pull shows that it goes on. Podman's API tells no byte counts.
const heartbeat = 15 * time.Second

func (c *Catalog) keepSaying(name string) (stop func()) {
	began, done := time.Now(), make(chan struct{})
	ticks := time.Tick(heartbeat)
	go func() {
		for {
			select {
			case <-ticks:
				c.say("Image %s Pulling (%s)", name, time.Since(began).Round(time.Second))
			case <-done:
				return
			}
		}
	}()
	return func() { done <- struct{}{} }
}

// fetch has one peer pull. The others take the image from it when they need it, or their own of the same index.
func (c *Catalog) fetch(ctx context.Context, g group) (candidate, error) {
	login, unread := c.Login(repository(g.name()))
	if login == nil {
		login = c.Stored[secretName(g.name())]
	}
	request := facts.Pull{
		Ref: g.name(), From: facts.Registry, Login: login, Namespace: c.Namespace, Secret: secretName(g.name()),
	}
	peers := c.pullers(g)
	if len(peers) == 0 {
		return candidate{}, fmt.Errorf("pull %s: no peer that answers can run it; see `rookery status` and "+
			"`rookery get nodes -L kubernetes.io/arch`", g.name())
	}
	var failures []error
	for _, peer := range peers {
		image, err := c.Peers.Pull(ctx, peer, request)
		if err == nil {
			return candidate{image, peer, g.name()}, nil
		}
		failures = append(failures, fmt.Errorf("pull %s on %s: %w", g.name(), peer, err))
	}
	if advice := facts.PullAdvice(failures[0]); advice != "" {
		failures = append(failures, errors.New(advice))
	} else if unread != nil {
		failures = append(failures, unread)
	} else if login == nil {
		failures = append(failures, fmt.Errorf("if the image is private, %s", cmp.Or(c.LoginAdvice,
			"run `podman login` as this user, or `docker login` (a credsStore is not read, credHelpers are); "+
				"without a registry, use `rookery image load FILE`")))
	}
	return candidate{}, errors.Join(failures...)
}

func (c *Catalog) pulled(g group, got candidate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.learn(got.peer, got.name, got.Image)
	choice := g.settle(c.Answers, c.Choices[g.key()], got)
	if policy, _, _ := (Policy{}).of(g); policy == types.PullPolicyRefresh {
		choice.Pulled = time.Now().UTC().Truncate(time.Second)
	}
	c.Choices[g.key()] = choice
}

// pullers are one peer of each architecture, since an image may exist for only one. Those come first that have the tag,
// and so most of the layers; then the one that answers.
func (c *Catalog) pullers(g group) (names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	rank := func(p facts.Peer) (n int) {
		if _, tagged := p.Images[g.name()]; tagged {
			n += 2
		}
		if p.Self {
			n++
		}
		return n
	}
	peers := slices.SortedStableFunc(slices.Values(c.Answers), func(a, b facts.Peer) int { return rank(b) - rank(a) })
	seen := map[string]bool{}
	for _, p := range peers {
		if knows(p, g.names) && !seen[p.Architecture] && (g.architecture == "" || g.architecture == p.Architecture) {
			names, seen[p.Architecture] = append(names, p.Name), true
		}
	}
	return names
}
