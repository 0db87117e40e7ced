package bundle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/runtime"
)

// Engine is the container engine that a site's images come from.
type Engine interface {
	Image(ctx context.Context, ref string) (runtime.Image, error)
	PullImage(ctx context.Context, ref string, auth *runtime.RegistryAuth) (runtime.Image, error)
	SaveImages(ctx context.Context, names []string, to io.Writer) error
}

// saveImages pulls what is missing, and writes all into one archive in dir: common layers are in it once.
// The archive has no digests, so these are returned, by the image's id.
func (s Site) saveImages(ctx context.Context, dir string) (path string, digests map[string][]string, err error) {
	var names []string
	digests = map[string][]string{}
	for _, ref := range s.Images {
		image, err := s.image(ctx, ref)
		if err != nil {
			return "", nil, err
		}
		if name := packedName(ref, image); !slices.Contains(names, name) {
			names = append(names, name)
		}
		all := slices.Concat(digests[image.ID], image.Digests, s.Digests[image.ID])
		digests[image.ID] = slices.Compact(slices.Sorted(slices.Values(all)))
	}
	f, err := os.CreateTemp(dir, ".rookery-images-*.tar")
	if err != nil {
		return "", nil, err
	}
	fmt.Fprintf(s.Out, "packing %s\n", strings.Join(names, ", "))
	count, done := s.Meter.Start("images", 0)
	defer done()
	return f.Name(), digests, errors.Join(s.Engine.SaveImages(ctx, names, io.MultiWriter(f, count)), f.Close())
}

// image finds an image in the engine, or pulls it.
func (s Site) image(ctx context.Context, ref string) (runtime.Image, error) {
	image, err := s.local(ctx, ref)
	if errors.Is(err, runtime.ErrNotFound) {
		fmt.Fprintf(s.Out, "pulling %s\n", ref)
		return s.Engine.PullImage(ctx, ref, nil)
	}
	return image, err
}

// packedName is what the engine is asked to save: the full name, or the id of an image that is named by its digest.
func packedName(ref string, image runtime.Image) string {
	if strings.Contains(ref, "@") {
		return strings.TrimPrefix(image.ID, "sha256:")
	}
	for _, full := range runtime.Names(ref) { // a short name stands for one of them
		if slices.Contains(image.Names, full) {
			return full
		}
	}
	return ref
}

// obtainable returns those of the found images that the engine has or can pull, and tells of the others.
func (s Site) obtainable(ctx context.Context) (refs []string) {
	for _, ref := range s.Found {
		if _, err := s.image(ctx, ref); err != nil {
			fmt.Fprintf(s.Out, "Warning: the manifests name the image %s, which is not packed: %v\n", ref, err)
			continue
		}
		refs = append(refs, ref)
	}
	return refs
}
