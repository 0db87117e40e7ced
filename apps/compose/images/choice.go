package images

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

// Choice is the image that a name stands for in a project. A tag may point to another image on each peer, and peers
// come and go, so a choice stands until a tag is seen to move.
type Choice struct {
	compose.Image
	// IDs are those of the image, one for each architecture that was seen.
	IDs []string `json:"ids"`
	// Tags has, by peer and full name, the ID that the name stood for when the peer last answered.
	Tags map[string]map[string]string `json:"tags"`
	// Pulled is when the registry was last asked, for a pull_policy with an interval.
	Pulled time.Time `json:"pulled,omitzero"`
}

// candidate is an image that has a wanted name on a peer.
type candidate struct {
	facts.Image
	peer, name string
}

// unregistered: no registry's digest is known of it. It was loaded or built.
func (c candidate) unregistered() bool { return c.Digest == c.ID }

// knows tells whether the peer has said what it has under these names.
func knows(p facts.Peer, names []string) bool {
	return p.Answered() && !slices.ContainsFunc(names, func(name string) bool { return p.Unknown[name] != "" })
}

// candidates are sorted, the best first: the newest, and of equal ones that with the most architectures.
func (w wanted) candidates(peers []facts.Peer) (all []candidate) {
	for _, p := range peers {
		for _, name := range w.names {
			image, found := p.Images[name]
			suits := w.architecture == "" || len(image.Architectures) == 0 || slices.Contains(image.Architectures, w.architecture)
			if found && suits {
				all = append(all, candidate{image, p.Name, name})
			}
		}
	}
	slices.SortFunc(all, func(a, b candidate) int {
		return cmp.Or(b.Created.Compare(a.Created), cmp.Compare(len(b.Architectures), len(a.Architectures)),
			cmp.Compare(a.ID, b.ID), cmp.Compare(a.Digest, b.Digest), cmp.Compare(a.name, b.name))
	})
	return all
}

// is tells whether a candidate is the chosen image.
func (c Choice) is(other candidate) bool {
	return slices.Contains(c.IDs, other.ID) || strings.HasSuffix(c.Reference, "@"+other.Digest)
}

// yieldsTo tells whether a candidate has come since the choice was made: it has taken the tag from the chosen image, or
// no peer had it then. What a peer has that was not asked then may be of any age.
func (c Choice) yieldsTo(other candidate) bool {
	tags, asked := c.Tags[other.peer]
	if c.is(other) || !asked {
		return false
	}
	if slices.Contains(c.IDs, tags[other.name]) {
		return true
	}
	for _, tags := range c.Tags {
		if slices.Contains(slices.Collect(maps.Values(tags)), other.ID) {
			return false
		}
	}
	return true
}

// choose returns what the name stands for now; false: no peer has an image of that name, and none was chosen before.
// The zero Choice is none.
func (w wanted) choose(peers []facts.Peer, old Choice) (Choice, bool) {
	for _, c := range w.candidates(peers) {
		if old.Reference == "" || old.yieldsTo(c) {
			return w.settle(peers, old, c), true
		}
	}
	old.Tags = w.tags(peers, old)
	return old, old.Reference != ""
}

// Newest is what a first `up` chooses among the peers' images of these names, and what a peer says of it; false if
// there is none.
func Newest(names []string, peers []facts.Peer) (compose.Image, facts.Image, bool) {
	w := wanted{names: names}
	all := w.candidates(peers)
	if len(all) == 0 {
		return compose.Image{}, facts.Image{}, false
	}
	return w.settle(peers, Choice{}, all[0]).Image, all[0].Image, true
}

// settle makes a candidate the choice. If it is the old one, its reference stays, so that no pod is replaced.
func (w wanted) settle(peers []facts.Peer, old Choice, best candidate) Choice {
	if old.Tags = w.tags(peers, old); old.is(best) {
		return old
	}
	choice := Choice{Tags: old.Tags, Pulled: old.Pulled, Image: compose.Image{
		Reference: best.name, ID: best.ID, Volumes: best.Volumes, Ports: best.Ports, Architectures: best.Architectures,
		Variables: best.Variables,
	}}
	variants := w.variants(peers, best)
	for _, v := range variants {
		choice.IDs = append(choice.IDs, v.ID)
	}
	slices.Sort(choice.IDs)
	switch {
	case best.unregistered() && len(variants) > 1: // no digest stands for all of them, so it goes by the name
		choice.ID = fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(strings.Join(choice.IDs, " "))))
		choice.Architectures = nil
		for _, v := range variants {
			choice.Architectures = append(choice.Architectures, v.Architecture)
		}
		slices.Sort(choice.Architectures)
	case best.unregistered() && best.Private: // it was tagged by hand, and no digest finds a private image so
	case !strings.Contains(best.name, "@"):
		choice.Reference += "@" + best.Digest
	}
	if best.Private && !best.unregistered() {
		choice.Login = secretName(best.name)
	}
	if !slices.ContainsFunc(peers, func(p facts.Peer) bool {
		return !p.Answered() || slices.Contains(choice.Architectures, p.Architecture)
	}) {
		choice.Architectures = nil // it may run by emulation, as in Docker
	}
	return choice
}

// variants are the best candidate, and the best one of each other architecture that belongs with it.
func (w wanted) variants(peers []facts.Peer, best candidate) []candidate {
	all := []candidate{best}
	for _, c := range w.candidates(peers) {
		belongs := c.Digest == best.Digest || c.unregistered() && best.unregistered() && c.name == best.name
		if belongs && !slices.ContainsFunc(all, func(have candidate) bool { return have.Architecture == c.Architecture }) {
			all = append(all, c)
		}
	}
	return all
}

// tags are [Choice.Tags] now. A peer that has not told keeps what it had.
func (w wanted) tags(peers []facts.Peer, old Choice) map[string]map[string]string {
	all := map[string]map[string]string{}
	for _, p := range peers {
		if tags, asked := old.Tags[p.Name]; !knows(p, w.names) {
			if asked {
				all[p.Name] = tags
			}
			continue
		}
		all[p.Name] = map[string]string{}
		for _, name := range w.names {
			if image, found := p.Images[name]; found {
				all[p.Name][name] = image.ID
			}
		}
	}
	return all
}
