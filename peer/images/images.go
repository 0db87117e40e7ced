// Package images has what a peer knows of container images beyond its own machine: which peers to ask for one, and its
// own images in the form that `rookery images` adds up. Package node/images/exchange moves them.
package images

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"

	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/node"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Sources chooses the peers that are asked for an image. All fields are required.
type Sources struct {
	Self    string
	Records func() ([]cluster.Peer, error)
	Alive   func(peer string) bool
	Nodes   corelisters.NodeLister
	Log     *slog.Logger
}

// For names the other peers that live and run pods, those first whose Node says that it has the image. Among
// equals it is by chance, so that not all ask the same one.
func (s Sources) For(ref string) (names []string) {
	records, err := s.Records()
	if err != nil {
		s.Log.Warn("look for peers that have an image", "err", err)
		return nil
	}
	for _, r := range records {
		if r.Name != s.Self && !r.Witness && s.Alive(r.Name) {
			names = append(names, r.Name)
		}
	}
	rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	rank := map[string]int{}
	for _, name := range names {
		if node, err := s.Nodes.Get(name); err == nil && placement.HasImage(node, ref) { // a new peer has no Node yet
			rank[name] = -1
		}
	}
	slices.SortStableFunc(names, func(a, b string) int { return rank[a] - rank[b] })
	return names
}

// Agent knows the images of this machine and who uses them. [node.Agent] is one.
type Agent interface {
	Images(ctx context.Context) ([]runtime.Image, []node.ImageUse)
}

// List is [adminapi.Images.List].
func List(self string, agent Agent) func(context.Context) []adminapi.Image {
	return func(ctx context.Context) (out []adminapi.Image) {
		all, uses := agent.Images(ctx)
		byID, next := map[string][]adminwire.ImageUse{}, map[string][]string{}
		for _, use := range uses {
			if use.Next {
				next[use.ID] = append(next[use.ID], use.Workload)
			}
			if use.ID != "" {
				byID[use.ID] = append(byID[use.ID], adminwire.ImageUse(use.Use))
			} else {
				out = append(out, adminapi.Image{
					Uses: []adminwire.ImageUse{adminwire.ImageUse(use.Use)}, Missing: map[string]string{self: use.Why},
				})
			}
		}
		for _, image := range all {
			out = append(out, adminapi.Image{
				ID: image.ID, Names: image.Names, Digests: image.Digests, Size: image.Size, Peers: []string{self},
				Uses: byID[image.ID], Next: next[image.ID], Created: image.Created,
			})
		}
		return out
	}
}
