// Package registry fetches images for a bundle from their registries, for any architecture and without Podman. It obeys
// the machine's registries.conf and logins as a pull does.
package registry

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/containers/image/v5/docker"
	"github.com/containers/image/v5/docker/reference"
	"github.com/containers/image/v5/manifest"
	"github.com/containers/image/v5/pkg/blobinfocache/none"
	"github.com/containers/image/v5/types"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/admin/machines"
	"github.com/rundigitalplatform/rookery/internal/decompress"
)

// maxConfig is what containers/image itself reads of a configuration, in bytes.
const maxConfig = 4 << 20

// Client is a [bundle.Registry]. A short name is Docker Hub's.
type Client struct {
	Registries string         // the path of registries.conf; empty: the machine's
	Meter      machines.Meter // may be nil
}

// Fetch implements [bundle.Registry].
func (c Client) Fetch(ctx context.Context, ref, arch string, into bundle.Blobs, skip func(string) bool) (bundle.Image, error) {
	named, err := reference.ParseDockerRef(ref) // adds the tag latest, and drops a tag beside a digest
	if err != nil {
		return bundle.Image{}, err
	}
	at, err := docker.NewReference(named)
	if err != nil {
		return bundle.Image{}, err
	}
	sys := &types.SystemContext{
		SystemRegistriesConfPath: c.Registries, DockerDisableV1Ping: true, OSChoice: "linux", ArchitectureChoice: arch,
		VariantChoice: map[string]string{"arm": "v7"}[arch],
	}
	source, err := at.NewImageSource(ctx, sys)
	if err != nil {
		return bundle.Image{}, err
	}
	defer source.Close()
	found, digests, err := manifestOf(ctx, source, sys, named)
	if err != nil {
		return bundle.Image{}, err
	}
	image, err := configOf(ctx, source, found, into)
	if err != nil {
		return image, err
	}
	if image.Arch != arch {
		return image, fmt.Errorf("%w (%s)", bundle.ErrOtherArchitecture, image.Arch)
	}
	if _, tagged := named.(reference.Tagged); tagged {
		image.Names = []string{named.String()}
	}
	image.Digests = digests
	for i, layer := range found.LayerInfos() {
		if skip(image.Layers[i]) {
			continue
		}
		if err := c.fetchLayer(ctx, source, layer.BlobInfo, image.Layers[i], into); err != nil {
			return image, fmt.Errorf("fetch the layer %s: %w", layer.Digest, err)
		}
	}
	return image, nil
}

// manifestOf returns the manifest for an architecture, and the names by digest of it and of its index.
func manifestOf(ctx context.Context, source types.ImageSource, sys *types.SystemContext, named reference.Named) (
	manifest.Manifest, []string, error,
) {
	blob, kind, err := source.GetManifest(ctx, nil)
	if err != nil {
		return nil, nil, err
	}
	top, err := manifest.Digest(blob)
	if err != nil {
		return nil, nil, err
	}
	if pinned, ok := named.(reference.Digested); ok && pinned.Digest() != top {
		return nil, nil, fmt.Errorf("the registry has answered with the manifest %s", top)
	}
	digests := []string{named.Name() + "@" + top.String()}
	if manifest.MIMETypeIsMultiImage(kind) {
		index, err := manifest.ListFromBlob(blob, kind)
		if err != nil {
			return nil, nil, err
		}
		chosen, err := index.ChooseInstance(sys)
		if err != nil {
			return nil, nil, fmt.Errorf("%w: %w", bundle.ErrOtherArchitecture, err)
		}
		if blob, kind, err = source.GetManifest(ctx, &chosen); err != nil {
			return nil, nil, err
		}
		if same, err := manifest.MatchesDigest(blob, chosen); err != nil || !same {
			return nil, nil, errors.Join(err, fmt.Errorf("the registry has answered with another manifest than %s", chosen))
		}
		digests = append(digests, named.Name()+"@"+chosen.String())
	}
	found, err := manifest.FromBlob(blob, kind)
	return found, slices.Sorted(slices.Values(digests)), err
}

// configOf stores the configuration. It has the digests of the layers without compression, by which they are checked.
func configOf(ctx context.Context, source types.ImageSource, of manifest.Manifest, into bundle.Blobs) (bundle.Image, error) {
	if of.ConfigInfo().Digest == "" {
		return bundle.Image{}, errors.New("it has a manifest of schema 1: pull it with Podman first")
	}
	blob, _, err := source.GetBlob(ctx, of.ConfigInfo(), none.NoCache)
	if err != nil {
		return bundle.Image{}, err
	}
	defer blob.Close()
	config, err := io.ReadAll(io.LimitReader(blob, maxConfig))
	if err != nil {
		return bundle.Image{}, err
	}
	id, err := into.Add(bytes.NewReader(config), of.ConfigInfo().Digest.String())
	if err != nil {
		return bundle.Image{}, err
	}
	image, err := into.Describe(id)
	if err == nil && len(image.Layers) != len(of.LayerInfos()) {
		err = errors.New("it is not a container image: its configuration does not list its layers")
	}
	return image, err
}

func (c Client) fetchLayer(
	ctx context.Context, from types.ImageSource, layer types.BlobInfo, want string, into bundle.Blobs,
) error {
	blob, size, err := from.GetBlob(ctx, layer, none.NoCache)
	if err != nil {
		return err
	}
	defer blob.Close()
	count, done := c.Meter.Start("layer", max(size, 0))
	defer done()
	plain, _, err := decompress.Reader(io.TeeReader(blob, count))
	if err != nil {
		return err
	}
	_, err = into.Add(plain, want)
	return err
}
