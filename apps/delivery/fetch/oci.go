package fetch

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/content"
	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/logins"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

const (
	// maxManifest is what registries take, in bytes.
	maxManifest = 4 << 20
	// unpackAnnotation is on a layer that `oras push` has made of a directory.
	unpackAnnotation = "io.deis.oras.content.unpack"
	dockerConfigType = "application/vnd.docker.container.image.v1+json"
)

// artifact is an OCI origin.
type artifact struct {
	*remote.Repository
	client *http.Client
}

func newArtifact(r Request) (*artifact, error) {
	repository, err := remote.NewRepository(strings.TrimPrefix(r.Origin.OCI.Reference, "oci://"))
	if err != nil {
		return nil, errors.New("the OCI reference has to be HOST/REPOSITORY:TAG or HOST/REPOSITORY@DIGEST")
	}
	repository.Reference.Reference = repository.Reference.ReferenceOrDefault()
	repository.PlainHTTP = r.Origin.OCI.PlainHTTP
	client, err := newDialer().httpClient(r.Secret[delivery.SecretCA])
	if err != nil {
		return nil, err
	}
	host := repository.Reference.Registry
	login, err := logins.Credential(r.Secret[delivery.SecretRegistries], host+"/"+repository.Reference.Repository)
	login = cmp.Or(login, auth.Credential{
		Username: r.value(delivery.SecretUsername), Password: r.value(delivery.SecretPassword),
		AccessToken: r.value(delivery.SecretToken),
	})
	repository.Client = &auth.Client{Client: client, Cache: auth.NewCache(), Credential: auth.StaticCredential(host, login)}
	return &artifact{repository, client}, err
}

func (a *artifact) String() string { return a.Reference.String() }

func (a *artifact) latest(ctx context.Context) (string, error) {
	if digest, err := a.Reference.Digest(); err == nil {
		return digest.String(), nil
	}
	defer a.client.CloseIdleConnections()
	found, err := a.Resolve(ctx, a.Reference.Reference)
	return found.Digest.String(), explainRegistry(err)
}

func (a *artifact) files(ctx context.Context, keys keyring, into *tree) (version delivery.Version, err error) {
	defer a.client.CloseIdleConnections()
	found, manifest, err := a.manifest(ctx, a.Reference.Reference)
	if err != nil {
		return version, explainRegistry(err)
	}
	version = delivery.Version{
		ID: found.Digest.String(), Name: fmt.Sprintf("%.15s", found.Digest),
		Message: printable.Short(manifest.Annotations[ocispec.AnnotationRevision], 120),
	}
	if a.Reference.Reference != version.ID {
		version.Name = a.Reference.Reference + "@" + version.Name
	}
	if len(keys) > 0 {
		if version.Signer, err = a.signer(ctx, found, keys); err != nil {
			return version, fmt.Errorf("%s is %w", version.Name, err)
		}
	}
	config := manifest.Config.MediaType
	if len(manifest.Layers) == 0 || config == ocispec.MediaTypeImageConfig || config == dockerConfigType {
		return version, errors.New("this is a container image, an index or empty: " +
			"push the files with `flux push artifact` or `oras push`")
	}
	for _, layer := range manifest.Layers {
		if err := a.unpack(ctx, layer, len(manifest.Layers) == 1, into); err != nil {
			return version, fmt.Errorf("layer %.15s: %w", layer.Digest, explainRegistry(err))
		}
	}
	return version, nil
}

// manifest gets one by tag or digest, and checks its digest.
func (a *artifact) manifest(ctx context.Context, reference string) (found ocispec.Descriptor, m ocispec.Manifest, err error) {
	found, body, err := a.FetchReference(ctx, reference)
	if err != nil {
		return found, m, err
	}
	defer body.Close()
	if found.Size > maxManifest {
		return found, m, errors.New("its manifest is larger than 4 MiB: push a directory instead of single files")
	}
	text, err := content.ReadAll(body, found)
	if err == nil && json.Unmarshal(text, &m) != nil {
		err = errors.New("its manifest is malformed: push it again")
	}
	return found, m, err
}

// unpack writes a layer: as the file that its title names, or as the files that it has if it is an archive.
func (a *artifact) unpack(ctx context.Context, layer ocispec.Descriptor, only bool, into *tree) error {
	if err := layer.Digest.Validate(); err != nil {
		return err
	}
	body, err := a.Blobs().Fetch(ctx, layer)
	if err != nil {
		return err
	}
	defer body.Close()
	verified := content.NewVerifyReader(body, layer)
	title := layer.Annotations[ocispec.AnnotationTitle]
	archive := strings.HasSuffix(title, ".tar") || strings.HasSuffix(title, ".tar.gz") || strings.HasSuffix(title, ".tgz")
	if title == "" || layer.Annotations[unpackAnnotation] == "true" || only && archive {
		err = into.untar(verified)
	} else {
		err = into.file(title, false, verified)
	}
	if err != nil {
		return err
	}
	return verified.Verify()
}

func explainRegistry(err error) error {
	var (
		answer  *errcode.ErrorResponse
		request *url.Error
	)
	switch {
	case errors.Is(err, errdef.ErrNotFound):
		return errors.New("the registry does not have it: push it, or check the reference")
	case errors.Is(err, auth.ErrBasicCredentialNotFound),
		errors.As(err, &answer) && (answer.StatusCode == http.StatusUnauthorized || answer.StatusCode == http.StatusForbidden):
		return fmt.Errorf("the registry refuses access: check the reference, and the login in %s of the Secret",
			delivery.SecretRegistries)
	case answer != nil:
		return fmt.Errorf("the registry answers %d %s: check it, or wait", answer.StatusCode,
			cmp.Or(http.StatusText(answer.StatusCode), "Unknown"))
	case errors.Is(err, http.ErrSchemeMismatch):
		return errors.New("the registry has no TLS: set plainHTTP if that is intended")
	case errors.Is(err, content.ErrMismatchedDigest), errors.Is(err, content.ErrTrailingData):
		return errors.New("what the registry has sent does not match its digest: push it again")
	case errors.As(err, &request): // after a redirect, its URL has a signature
		return request.Err
	}
	return err
}
