// Package images decides which image each service of a project runs, and pulls or builds those that are missing.
// Containers name their image by a digest, so that every peer runs the same one wherever the tag points there. Moving
// images between peers is the daemon's work (node/images). Package survey asks the peers and keeps the choices.
package images

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// Peers is the cluster. [facts.Client] is one.
type Peers interface {
	Survey(ctx context.Context, peer string, q facts.Question) ([]facts.Peer, error)
	Pull(ctx context.Context, peer string, p facts.Pull) (facts.Image, error)
	Load(ctx context.Context, peer string, archive io.Reader) error
	Remove(ctx context.Context, peer string, r facts.Removal) (facts.Removed, error)
}

// Catalog has the images of one project. Its methods must not be called concurrently.
type Catalog struct {
	Project   *types.Project
	Namespace string
	Peers     Peers
	// Answers are those of all peers to a question with [Names].
	Answers []facts.Peer
	// Choices are by image: at first those of the last `up`. The methods change them. It must not be nil.
	Choices map[string]Choice
	Builder Builder
	// WithPath, if not nil, calls use with a name for a build's path that no container can redirect: that path, if it is one.
	WithPath func(path string, use func(name string) error) error
	// Login returns this machine's login for a repository as an imagePullSecret has it; nil if there is none.
	Login func(repository string) ([]byte, error)
	// LoginAdvice is [compose.Site.LoginAdvice].
	LoginAdvice string
	// Progress gets a line for each step.
	Progress io.Writer
	// Stored are the project's imagePullSecrets by name, for pulls for which Login has none.
	Stored map[string][]byte

	mu sync.Mutex // for Answers, Choices and Progress, while pulls run side by side
}

// group is the services that run one image.
type group struct {
	wanted
	services []types.ServiceConfig
	// source is the service that builds the image, which need not be among the selected; nil: none does.
	source *types.ServiceConfig
}

func (g group) String() string {
	var names []string
	for _, s := range g.services {
		names = append(names, s.Name)
	}
	return strings.Join(names, ", ")
}

// written is the image's name as the files have it, which is what Docker Compose prints.
func (g group) written() string { return cmp.Or(g.services[0].Image, g.name()) }

// groups are those of the named services, or of all for none, in the order of their names.
func (c *Catalog) groups(selected []string) (all []group) {
	for _, name := range c.Project.ServiceNames() {
		s := c.Project.Services[name]
		w, err := wantedBy(c.Project, s)
		if err != nil { // [Catalog.Findings] tells of it
			continue
		}
		i := slices.IndexFunc(all, func(g group) bool { return g.key() == w.key() })
		if i < 0 {
			i, all = len(all), append(all, group{wanted: w})
		}
		if len(selected) == 0 || slices.Contains(selected, name) {
			all[i].services = append(all[i].services, s)
		}
		if s.Build != nil && all[i].source == nil {
			all[i].source = &s
		}
	}
	return slices.DeleteFunc(all, func(g group) bool { return len(g.services) == 0 })
}

// Choose brings the choices up to date with the answers. It asks the peers again only about a chosen image that has
// its tag on none of them.
func (c *Catalog) Choose(ctx context.Context) error {
	var untagged []group
	var q facts.Question
	for _, g := range c.groups(nil) {
		choice, found := c.choose(g.wanted)
		if found && !slices.ContainsFunc(g.candidates(c.Answers), choice.is) {
			untagged, q.Images = append(untagged, g), append(q.Images, choice.Reference)
		}
		c.checkLogin(g, g.candidates(c.Answers))
	}
	c.forgetUnused()
	if len(untagged) == 0 {
		return nil
	}
	answers, err := c.Peers.Survey(ctx, "", q)
	if err != nil {
		return fmt.Errorf("ask the peers for the project's images: %w", err)
	}
	for i, g := range untagged {
		remains := slices.ContainsFunc(answers, func(p facts.Peer) bool {
			_, found := p.Images[q.Images[i]]
			return found || !knows(p, q.Images[i:i+1]) && g.source == nil // to build again is better than to wait
		})
		if !remains {
			delete(c.Choices, g.key())
			c.choose(g.wanted)
		}
		c.checkLogin(g, wanted{names: q.Images[i : i+1]}.candidates(answers))
	}
	return nil
}

func (c *Catalog) choose(w wanted) (Choice, bool) {
	choice, found := w.choose(c.Answers, c.Choices[w.key()])
	if found {
		c.Choices[w.key()] = choice
	}
	return choice, found
}

// forgetUnused drops the choices that no service wants, in any profile.
func (c *Catalog) forgetUnused() {
	used := map[string]bool{}
	for _, s := range c.Project.AllServices() {
		if w, err := wantedBy(c.Project, s); err == nil {
			used[w.key()] = true
		}
	}
	maps.DeleteFunc(c.Choices, func(key string, _ Choice) bool { return !used[key] })
}

// learn notes what a peer has under a name now.
func (c *Catalog) learn(peer, name string, image facts.Image) {
	for i := range c.Answers {
		if p := &c.Answers[i]; p.Name == peer {
			if p.Images == nil {
				p.Images = map[string]facts.Image{}
			}
			p.Images[name] = image
			delete(p.Unknown, name)
		}
	}
}

// Images returns the chosen images by service.
func (c *Catalog) Images() map[string]compose.Image {
	all := map[string]compose.Image{}
	for _, g := range c.groups(nil) {
		if choice, found := c.Choices[g.key()]; found {
			for _, s := range g.services {
				all[s.Name] = choice.Image
			}
		}
	}
	return all
}

// Findings refuses images that have no usable name, and pull policies that are not valid.
func (c *Catalog) Findings() (all []compose.Finding) {
	for _, name := range c.Project.ServiceNames() {
		refuse := func(key string, err error) {
			path := "services." + name + "." + key
			all = append(all, compose.Finding{Severity: compose.Refusal, Path: path, Message: err.Error()})
		}
		s := c.Project.Services[name]
		_, malformed := reference.ParseAnyReference(s.Image) // the translation refuses that
		if _, err := wantedBy(c.Project, s); err != nil && (s.Image == "" || malformed == nil) {
			refuse("image", err)
		}
		if _, _, err := s.GetPullPolicy(); err != nil {
			refuse("pull_policy", err)
		}
	}
	return all
}

// say writes a line of progress. What registries and peers have said may have control characters.
func (c *Catalog) say(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Fprintln(c.Progress, " "+printable.Line(fmt.Sprintf(format, args...)))
}
