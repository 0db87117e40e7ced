package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/internal/duration"
)

// Policy is what the flags of `up` and `run` say about images.
type Policy struct {
	// Pull replaces each service's pull_policy, unless it is empty or "policy".
	Pull           string
	Build, NoBuild bool
	// Adopted has, by service, the image that it runs from now on, until its own is pulled or built again.
	Adopted map[string]Original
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
		s.PullRefreshAfter = cmp.Or(s.PullRefreshAfter, service.PullRefreshAfter)
	}
	if s.PullPolicy == types.PullPolicyRefresh && s.PullRefreshAfter != "" {
		interval, err := duration.Parse(s.PullRefreshAfter)
		if err != nil {
			return "", 0, fmt.Errorf("pull_refresh_after: %w", err)
		}
		return s.PullPolicy, interval, nil
	}
	return s.GetPullPolicy()
}

// Provide pulls and builds what the named services, or all for none, need to start.
func (c *Catalog) Provide(ctx context.Context, services []string, policy Policy) error {
	adopted, err := c.adopt(ctx, policy.Adopted)
	if err != nil {
		return err
	}
	var pulls, builds []group
	var failures []error
	steps := map[string]step{}
	for _, g := range c.groups(services) {
		if adopted[g.key()] {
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
