package adminapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// ImageList says which images are where.
type ImageList struct {
	Images []Image `json:"images"`
	// Silent are the peers that did not tell of theirs, and why.
	Silent map[string]string `json:"silent,omitempty"`
	// Newer are the images that registries have for the tags of running workloads.
	Newer []adminwire.NewerImage `json:"newer,omitempty"`
}

// Image is one that peers have or should have. The same name is on several if they differ, also by architecture.
type Image struct {
	ID      string               `json:"id,omitempty"` // empty: no peer that answers has it
	Names   []string             `json:"names,omitempty"`
	Digests []string             `json:"digests,omitempty"`
	Size    int64                `json:"size"` // in bytes, unpacked
	Peers   []string             `json:"peers,omitempty"`
	Uses    []adminwire.ImageUse `json:"uses,omitempty"`
	Created time.Time            `json:"created,omitzero"` // when it was built
	// Next are the workloads of Uses that would start with it on a peer, and are not known there to have run it last.
	Next []string `json:"next,omitempty"`
	// Missing are the peers that should have it and do not, and why.
	Missing map[string]string `json:"missing,omitempty"`
}

// imagesTimeout is for a peer whose engine is busy.
const imagesTimeout = 15 * time.Second

// Images asks which images are where.
func (c *Client) Images(ctx context.Context) (list ImageList, err error) {
	err = c.call(ctx, http.MethodGet, "images", &list)
	return list, err
}

// listImages answers for all peers; with peer=self, for this one.
func (s *Server) listImages(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), imagesTimeout)
	defer cancel()
	if r.URL.Query().Get("peer") == "self" {
		s.reply(w, ImageList{Images: s.Images.List(ctx)}, nil)
		return
	}
	var mu sync.Mutex
	var all sync.WaitGroup
	var parts []Image
	silent := map[string]string{}
	for _, p := range s.Peers() {
		if p.Witness {
			continue
		}
		all.Go(func() {
			have, err := s.imagesOf(ctx, p)
			mu.Lock()
			defer mu.Unlock()
			if parts = append(parts, have...); err != nil {
				silent[p.Name] = err.Error()
			}
		})
	}
	all.Wait()
	list := ImageList{Images: mergeImages(parts), Silent: silent}
	var err error
	if s.Images.Newer != nil {
		list.Newer, err = s.Images.Newer()
	}
	s.reply(w, list, err)
}

func (s *Server) imagesOf(ctx context.Context, p PeerInfo) ([]Image, error) {
	if p.Name == s.Self {
		return s.Images.List(ctx), nil
	}
	if p.State != Alive {
		return nil, fmt.Errorf("it is %s", p.State)
	}
	c, err := s.peer(p.Name)
	if err != nil {
		return nil, err
	}
	var list ImageList
	if err := c.call(ctx, http.MethodGet, "images?peer=self", &list); err != nil {
		return nil, fmt.Errorf("it has version %s and did not list its images: %w", p.Version, err)
	}
	return list.Images, nil
}

// mergeImages makes one row of what peers say of the same image. What a peer misses, which has no id, goes to the
// images that other peers have for that use.
func mergeImages(parts []Image) []Image {
	rows := map[string]*Image{}
	for _, part := range parts {
		if part.ID != "" {
			addImage(rows, part.ID, part)
		}
	}
	had := slices.Collect(maps.Values(rows))
	for _, part := range parts {
		if part.ID != "" || len(part.Uses) == 0 {
			continue
		}
		found := false
		for _, row := range had {
			if slices.Contains(row.Uses, part.Uses[0]) {
				addImage(rows, row.ID, part)
				found = true
			}
		}
		if !found {
			addImage(rows, part.Uses[0].Ref, part)
		}
	}
	out := []Image{}
	for _, row := range rows {
		out = append(out, *row)
	}
	slices.SortFunc(out, func(a, b Image) int { return cmp.Or(slices.Compare(a.Titles(), b.Titles()), cmp.Compare(a.ID, b.ID)) })
	return out
}

func addImage(rows map[string]*Image, key string, part Image) {
	if rows[key] == nil {
		rows[key] = &Image{ID: part.ID, Missing: map[string]string{}}
	}
	row := rows[key]
	union := func(a, b []string) []string { return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b)))) }
	row.Names, row.Digests, row.Peers = union(row.Names, part.Names), union(row.Digests, part.Digests), union(row.Peers, part.Peers)
	row.Size, row.Created = max(row.Size, part.Size), cmp.Or(row.Created, part.Created)
	row.Next = union(row.Next, part.Next)
	row.Uses = slices.Compact(slices.SortedFunc(slices.Values(slices.Concat(row.Uses, part.Uses)), func(a, b adminwire.ImageUse) int {
		return cmp.Or(cmp.Compare(a.Workload, b.Workload), cmp.Compare(a.Ref, b.Ref))
	}))
	maps.Copy(row.Missing, part.Missing)
}

// Titles are what a person knows an image by: its names, or else what workloads call it. There may be none.
func (i Image) Titles() []string {
	if len(i.Names) > 0 {
		return i.Names
	}
	var refs []string
	for _, use := range i.Uses {
		refs = append(refs, use.Ref)
	}
	slices.Sort(refs)
	return slices.Compact(refs)
}
