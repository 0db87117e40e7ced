package download

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2"
	"oras.land/oras-go/v2/content"
	"oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"github.com/rundigitalplatform/rookery/apps/delivery/logins"
)

// The media types of a chart's layer, since Helm 3.7 and before.
const (
	chartLayer       = "application/vnd.cncf.helm.chart.content.v1.tar+gzip"
	legacyChartLayer = "application/tar+gzip"
)

// registryChart pulls HOST/PATH. A tag or digest in the reference goes before the version.
func (c *Client) registryChart(ctx context.Context, reference, version string) ([]byte, error) {
	repository, err := remote.NewRepository(reference)
	if err != nil {
		return nil, err
	}
	host := repository.Reference.Registry
	login, err := logins.Credential(c.logins, host+"/"+repository.Reference.Repository)
	if err != nil {
		return nil, err
	}
	repository.Client = &auth.Client{Client: c.http, Cache: auth.NewCache(), Credential: auth.StaticCredential(host, login)}
	archive, err := pull(ctx, repository, version)
	refusal, refused := errors.AsType[*errcode.ErrorResponse](err)
	if errors.Is(err, auth.ErrBasicCredentialNotFound) ||
		refused && (refusal.StatusCode == http.StatusUnauthorized || refusal.StatusCode == http.StatusForbidden) {
		return nil, fmt.Errorf("%s denies access, or has no such chart: %s", reference, loginCure(host))
	} else if err != nil {
		return nil, withCure(err)
	}
	return archive, nil
}

func pull(ctx context.Context, repository *remote.Repository, version string) ([]byte, error) {
	tag, err := tagOf(ctx, repository, version)
	if err != nil {
		return nil, err
	}
	_, text, err := oras.FetchBytes(ctx, repository, tag, oras.DefaultFetchBytesOptions)
	if err != nil {
		return nil, err
	}
	var manifest ocispec.Manifest
	if err := json.Unmarshal(text, &manifest); err != nil {
		return nil, fmt.Errorf("the manifest of %s: %w", tag, err)
	}
	for _, layer := range manifest.Layers {
		if layer.MediaType != chartLayer && layer.MediaType != legacyChartLayer {
			continue
		} else if layer.Size > maxFile {
			return nil, fmt.Errorf("the chart has more than %d MiB", maxFile>>20)
		}
		return content.FetchAll(ctx, repository, layer)
	}
	return nil, fmt.Errorf("%s is not a Helm chart", tag)
}

// tagOf finds the tag of a version. Helm writes its + as _, which a tag can have.
func tagOf(ctx context.Context, repository *remote.Repository, version string) (string, error) {
	if named := repository.Reference.Reference; named != "" {
		return named, nil
	}
	if !Exact(version) {
		tags, err := registry.Tags(ctx, repository)
		if err != nil {
			return "", err
		}
		for i := range tags {
			tags[i] = strings.ReplaceAll(tags[i], "_", "+")
		}
		if version, err = choose(tags, version); err != nil {
			return "", err
		}
	}
	return strings.ReplaceAll(version, "+", "_"), nil
}
