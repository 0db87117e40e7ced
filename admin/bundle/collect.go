package bundle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/runtime"
)

// ErrOtherArchitecture is that an image exists, but not for the architecture that was asked for.
var ErrOtherArchitecture = errors.New("it is for other architectures")

// Registry fetches images of any architecture, and leaves this machine's own images as they are.
type Registry interface {
	// Fetch stores the configuration of an image, and those of its layers for which skip is false.
	Fetch(ctx context.Context, ref, arch string, into Blobs, skip func(layer string) bool) (Image, error)
}

// collectImages gets each image for each architecture into blobs, and returns them with the parts to pack.
func (s Site) collectImages(ctx context.Context, blobs Blobs) (images []Image, parts []Part, err error) {
	packed, lacking := map[string]bool{}, map[string]int{}
	for _, arch := range s.Architectures {
		atSite := s.layersAtSite(arch)
		for _, ref := range s.Images {
			image, err := s.collect(ctx, ref, arch, blobs, func(layer string) bool { return atSite[layer] || blobs.Has(layer) })
			if errors.Is(err, ErrOtherArchitecture) {
				if lacking[ref]++; lacking[ref] < len(s.Architectures) { // a node selector may keep its pods from there
					fmt.Fprintf(s.Out, "Warning: pods with the image %s cannot run on %s: %v\n", ref, arch, err)
					continue
				}
			}
			if err != nil {
				return nil, nil, fmt.Errorf("get the image %s for %s: %w", ref, arch, err)
			}
			images = merged(images, image)
			for _, digest := range append([]string{image.ID}, image.Layers...) {
				if !packed[digest] && !atSite[digest] {
					packed[digest] = true
					parts = append(parts, Part{Name: BlobPart(digest), Digest: digest, Path: blobs.path(digest)})
				}
			}
		}
	}
	return images, parts, nil
}

// layersAtSite are those that a site of one architecture has got with the earlier bundle, or had before it.
func (s Site) layersAtSite(arch string) map[string]bool {
	has := map[string]bool{}
	if s.Since == nil {
		return has
	}
	for _, image := range slices.Concat(s.Since.Images, s.Since.Unchanged) {
		for _, layer := range image.Layers {
			has[layer] = has[layer] || image.Arch == arch
		}
	}
	return has
}

// merged adds an image, or its names if it is there already.
func merged(all []Image, image Image) []Image {
	at := slices.IndexFunc(all, func(other Image) bool { return other.ID == image.ID && other.Arch == image.Arch })
	if at < 0 {
		at, all = len(all), append(all, image)
	}
	all[at].Names, all[at].Digests = distinct(all[at].Names, image.Names), distinct(all[at].Digests, image.Digests)
	return all
}

// collect takes this machine's image, or else the registry's. For several architectures it is the other way round,
// because the local one may be older than those that the registry has for the others.
func (s Site) collect(ctx context.Context, ref, arch string, blobs Blobs, skip func(string) bool) (Image, error) {
	if strings.HasPrefix(ref, "localhost/") || s.Registry == nil {
		return s.collectLocal(ctx, ref, arch, blobs)
	}
	var image Image
	var local, remote error
	if len(s.Architectures) == 1 {
		if image, local = s.collectLocal(ctx, ref, arch, blobs); local == nil {
			return image, nil
		}
	}
	fmt.Fprintf(s.Out, "pulling %s for %s\n", ref, arch)
	if image, remote = s.Registry.Fetch(ctx, ref, arch, blobs, skip); remote == nil || ctx.Err() != nil {
		return image, remote
	}
	if local == nil {
		if image, local = s.collectLocal(ctx, ref, arch, blobs); local == nil {
			return image, nil
		}
	}
	return Image{}, fmt.Errorf("%w; %v", remote, local) // only the registry knows for which architectures it exists
}

func (s Site) collectLocal(ctx context.Context, ref, arch string, blobs Blobs) (Image, error) {
	found, err := s.local(ctx, ref)
	if err != nil {
		return Image{}, fmt.Errorf("this machine's Podman: %w", err)
	}
	if found.Architecture != arch {
		return Image{}, fmt.Errorf("this machine's Podman: %w (%s); push it to a registry for each",
			ErrOtherArchitecture, found.Architecture)
	}
	fmt.Fprintf(s.Out, "packing %s for %s\n", ref, arch)
	count, done := s.Meter.Start("image", 0)
	defer done()
	r, w := io.Pipe()
	defer r.Close()
	go func() {
		w.CloseWithError(s.Engine.SaveImages(ctx, []string{strings.TrimPrefix(found.ID, "sha256:")}, w))
	}()
	id, err := blobs.addArchive(io.TeeReader(r, count))
	if err != nil {
		return Image{}, err
	}
	image, err := blobs.Describe(id)
	image.Digests = slices.Concat(found.Digests, s.Digests[found.ID])
	if !strings.Contains(ref, "@") {
		image.Names = []string{packedName(ref, found)}
	}
	return image, err
}

// local finds an image in the engine, also by a digest that only the cluster knows.
func (s Site) local(ctx context.Context, ref string) (runtime.Image, error) {
	image, err := s.Engine.Image(ctx, ref)
	_, digest, pinned := strings.Cut(ref, "@")
	for id, names := range s.Digests {
		has := func(name string) bool { return strings.HasSuffix(name, "@"+digest) }
		if pinned && errors.Is(err, runtime.ErrNotFound) && slices.ContainsFunc(names, has) {
			image, err = s.Engine.Image(ctx, id)
		}
	}
	return image, err
}
