package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/runtime/podman"
)

// saveImages pulls what is missing, and writes all into one archive beside the bundle: common layers are in it once.
// The archive has no digests, so these are returned, by the image's id.
func (s site) saveImages(ctx context.Context, out io.Writer) (path string, digests map[string][]string, err error) {
	engine, err := podman.New(podman.Config{Socket: s.socket, Owner: "rookery"})
	if err != nil {
		return "", nil, err
	}
	var names []string
	known, digests := clusterDigests(ctx), map[string][]string{}
	for _, ref := range s.images {
		image, err := imageToPack(ctx, engine, ref, known, out)
		if err != nil {
			return "", nil, err
		}
		if name := packedName(ref, image); !slices.Contains(names, name) {
			names = append(names, name)
		}
		digests[image.ID] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(digests[image.ID], image.Digests, known[image.ID]))))
	}
	f, err := os.CreateTemp(filepath.Dir(s.to), ".rookery-images-*.tar")
	if err != nil {
		return "", nil, err
	}
	fmt.Fprintf(out, "packing %s\n", strings.Join(names, ", "))
	return f.Name(), digests, errors.Join(engine.SaveImages(ctx, names, f), f.Close())
}

// clusterDigests are the names by digest that a cluster on this machine knows and its Podman does not, by id: those of
// images that came from another peer or from an archive. A machine that packs a bundle need not have a cluster.
func clusterDigests(ctx context.Context) map[string][]string {
	client, err := dial()
	if err != nil {
		return nil
	}
	list, err := client.Images(ctx)
	if err != nil {
		return nil
	}
	out := map[string][]string{}
	for _, image := range list.Images {
		out[image.ID] = image.Digests
	}
	return out
}

func imageToPack(ctx context.Context, engine *podman.Runtime, ref string, known map[string][]string, out io.Writer) (runtime.Image, error) {
	image, err := engine.Image(ctx, ref)
	_, digest, pinned := strings.Cut(ref, "@")
	for id, names := range known {
		has := func(name string) bool { return strings.HasSuffix(name, "@"+digest) }
		if pinned && errors.Is(err, runtime.ErrNotFound) && slices.ContainsFunc(names, has) {
			image, err = engine.Image(ctx, id)
		}
	}
	if errors.Is(err, runtime.ErrNotFound) {
		fmt.Fprintf(out, "pulling %s\n", ref)
		return engine.PullImage(ctx, ref, nil)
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
