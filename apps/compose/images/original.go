package images

import (
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

// Original is the image that a service ran in another engine.
type Original struct {
	ID      string   // sha256:…
	Digests []string // its names by digest, as that engine has them
	// Open returns a docker archive in which it has only this name. The caller closes it.
	Open func(ctx context.Context, name string) (io.ReadCloser, error)
}

// adopt makes originals the choices, and returns the keys of those. No tag moves, so other projects keep their images.
func (c *Catalog) adopt(ctx context.Context, originals map[string]Original) (map[string]bool, error) {
	done := map[string]bool{}
	for _, g := range c.groups(nil) {
		i := slices.IndexFunc(g.services, func(s types.ServiceConfig) bool { return originals[s.Name].ID != "" })
		if i < 0 {
			continue
		}
		original := originals[g.services[i].Name]
		if done[g.key()] = true; slices.Contains(c.Choices[g.key()].IDs, original.ID) {
			continue
		}
		found, err := c.bring(ctx, g, original)
		if err != nil {
			return nil, fmt.Errorf("take over the image of service %s: %w", g.services[i].Name, err)
		}
		c.Choices[g.key()] = g.settle(c.Answers, c.Choices[g.key()], found)
	}
	return done, nil
}

// bring gets an original onto a peer. Its registry comes first, which has the other architectures too.
func (c *Catalog) bring(ctx context.Context, g group, original Original) (candidate, error) {
	tagged, _, _ := strings.Cut(g.name(), "@")
	own := fmt.Sprintf("%sadopted/%s:%.12s", local, path.Base(repository(tagged)), strings.TrimPrefix(original.ID, "sha256:"))
	var registered []string
	for _, text := range original.Digests {
		if names, err := qualify(text); err == nil && g.hasRegistry() && repository(names[0]) == repository(tagged) {
			_, digest, _ := strings.Cut(text, "@")
			registered = append(registered, tagged+"@"+digest)
		}
	}
	if found, has, err := c.find(ctx, append(slices.Clone(registered), own)); err != nil || has {
		return found, err
	}
	if len(registered) > 0 {
		exact := group{wanted: wanted{names: registered[:1], architecture: g.architecture}}
		c.say("Image %s Pulling", exact.name())
		found, err := c.fetch(ctx, exact)
		if err == nil || ctx.Err() != nil {
			return found, err
		}
		c.say("Image %s is not in its registry, or that does not answer", exact.name())
	}
	c.say("Image %s Sending to the peers as %s", g.name(), own)
	archive, err := original.Open(ctx, own)
	if err != nil {
		return candidate{}, err
	}
	defer archive.Close()
	if err := c.Peers.Load(ctx, "", archive); err != nil {
		return candidate{}, err
	}
	found, has, err := c.find(ctx, []string{own})
	if err == nil && !has {
		err = fmt.Errorf("no peer has %s after loading it: run this again", own)
	}
	return found, err
}

// find asks the peers for an image with one of these names.
func (c *Catalog) find(ctx context.Context, names []string) (candidate, bool, error) {
	answers, err := c.Peers.Survey(ctx, "", facts.Question{Images: names})
	if all := (wanted{names: names}).candidates(answers); len(all) > 0 {
		return all[0], true, nil
	}
	return candidate{}, false, err
}
