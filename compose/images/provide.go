package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/compose/facts"
)

// Policy is what the flags of `up` and `run` say about images.
type Policy struct {
	// Pull replaces each service's pull_policy, unless it is empty or "policy".
	Pull           string
	Build, NoBuild bool
	// Adopted has, by service, the full name of an image on the peers that it runs from now on, until its own is pulled
	// or built again.
	Adopted map[string]string
}

// step is what is done for one image.
type step struct {
	pull  bool
	build bool // without a pull, or if that fails
	// optional: there is an image to go on with if the pull fails.
	optional bool
}

// plan decides as Docker Compose does. choice is the zero one if the image is missing.
func (p Policy) plan(g group, choice Choice, now time.Time) (step, error) {
	policy, interval, err := p.of(g)
	if err != nil {
		return step{}, err
	}
	present, buildable := choice.Reference != "", g.source != nil && !p.NoBuild
	due := policy == types.PullPolicyRefresh && now.Sub(choice.Pulled).Abs() >= interval
	mayPull := g.hasRegistry() && policy != types.PullPolicyNever && (policy != types.PullPolicyBuild || g.source == nil)
	switch {
	case buildable && (p.Build || policy == types.PullPolicyBuild):
		return step{build: true}, nil
	case mayPull && !present:
		return step{pull: true, build: buildable}, nil
	case mayPull && (due || policy == types.PullPolicyAlways):
		return step{pull: true, optional: due || g.source != nil}, nil
	case present:
		return step{}, nil
	case buildable:
		return step{build: true}, nil
	case g.source != nil:
		return step{}, fmt.Errorf("no peer has the image %s: leave out --no-build, or run `rookery compose build`", g.name())
	case g.hasRegistry():
		return step{}, fmt.Errorf("no peer has the image %s, and the pull policy is never: "+
			"run `rookery compose pull`, or load it with `rookery image load FILE`", g.name())
	}
	return step{}, fmt.Errorf("no peer has the image %s: load it with `rookery image load FILE`", g.name())
}

// of is the pull policy for an image: that of the service that builds it, or else the first that a service states.
func (p Policy) of(g group) (policy string, interval time.Duration, _ error) {
	var s types.ServiceConfig
	if p.Pull != "policy" {
		s.PullPolicy = p.Pull
	}
	if g.source != nil {
		s.PullPolicy = cmp.Or(s.PullPolicy, g.source.PullPolicy)
	}
	for _, service := range g.services {
		s.PullPolicy = cmp.Or(s.PullPolicy, service.PullPolicy)
	}
	return s.GetPullPolicy()
}

// Provide pulls and builds what the named services, or all for none, need to start.
func (c *Catalog) Provide(ctx context.Context, services []string, policy Policy) error {
	if err := c.adopt(ctx, policy.Adopted); err != nil {
		return err
	}
	var pulls, builds []group
	var failures []error
	steps := map[string]step{}
	for _, g := range c.groups(services) {
		if slices.ContainsFunc(g.services, func(s types.ServiceConfig) bool { return policy.Adopted[s.Name] != "" }) {
			continue
		}
		step, err := policy.plan(g, c.Choices[g.key()], time.Now())
		switch steps[g.key()] = step; {
		case err != nil:
			failures = append(failures, fmt.Errorf("service %s: %w", g, err))
		case step.pull:
			pulls = append(pulls, g)
		case step.build:
			builds = append(builds, g)
		}
	}
	if len(failures) > 0 {
		return errors.Join(failures...)
	}
	for i, err := range c.pullAll(ctx, pulls) {
		switch g := pulls[i]; {
		case err == nil:
		case steps[g.key()].build:
			c.say("Image %s is built instead: %v", g.name(), err)
			builds = append(builds, g)
		case steps[g.key()].optional:
			c.say("Image %s stays as it is: %v", g.name(), err)
		default:
			failures = append(failures, fmt.Errorf("service %s: %w", g, err))
		}
	}
	if len(failures) > 0 {
		return errors.Join(failures...)
	}
	return c.buildAll(ctx, builds, BuildOptions{})
}

// adopt makes the images of [Policy.Adopted] the choices.
func (c *Catalog) adopt(ctx context.Context, adopted map[string]string) error {
	for _, g := range c.groups(nil) {
		i := slices.IndexFunc(g.services, func(s types.ServiceConfig) bool { return adopted[s.Name] != "" })
		if i < 0 {
			continue
		}
		other := wanted{names: []string{adopted[g.services[i].Name]}}
		answers, err := c.Peers.Survey(ctx, "", facts.Question{Images: other.names})
		if err != nil {
			return fmt.Errorf("ask the peers for the image %s: %w", other.name(), err)
		}
		found := other.candidates(answers)
		if len(found) == 0 {
			return fmt.Errorf("service %s: no peer has the image %s: run the command again", g, other.name())
		}
		c.Choices[g.key()] = g.settle(c.Answers, c.Choices[g.key()], found[0])
	}
	return nil
}
