package podman

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/containers/image/v5/docker"
	"github.com/containers/image/v5/docker/reference"
	"github.com/containers/image/v5/pkg/sysregistriesv2"
	"github.com/containers/image/v5/types"

	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/runtime/podman/store"
)

// Content tells what a local image, by its id, consists of. [runtime.ErrNotFound] if Podman does not have it as it came.
// It reads Podman's files, and so does not ask it.
func (r *Runtime) Content(ctx context.Context, id string) (runtime.ImageContent, error) {
	dir, err := r.storeDir(ctx)
	if err != nil {
		return runtime.ImageContent{}, err
	}
	return store.ReadContent(dir, id)
}

// Index is the one through which a local image, by its id, was pulled. [runtime.ErrNotFound] if there is none.
func (r *Runtime) Index(ctx context.Context, id string) (runtime.ImageIndex, error) {
	dir, err := r.storeDir(ctx)
	if err != nil {
		return runtime.ImageIndex{}, err
	}
	return store.ReadIndex(dir, id)
}

// OpenLayer makes the tar file of a local image's layer, from its byte offset on.
func (r *Runtime) OpenLayer(ctx context.Context, digest string, offset int64) (io.ReadCloser, error) {
	dir, err := r.storeDir(ctx)
	if err != nil {
		return nil, err
	}
	return store.OpenLayer(dir, digest, offset)
}

func (r *Runtime) storeDir(ctx context.Context) (string, error) {
	dirs, err := r.bundleDirs(ctx)
	return filepath.Dir(dirs.kept), err
}

// Resolve asks an image's registry which one it has now, without fetching it, and returns its name by digest. It obeys
// the machine's registries.conf and logins as a pull does. auth is as for PullImage.
func (r *Runtime) Resolve(ctx context.Context, ref string, auth *runtime.RegistryAuth) (string, error) {
	if len(runtime.Names(ref)) > 1 { // a short one
		if err := r.learn(ctx); err != nil {
			return "", fmt.Errorf("ask for image %s: %w", ref, err)
		}
	}
	var failed failures
	for _, name := range r.names(ref) {
		if strings.HasPrefix(name, "localhost/") {
			continue
		}
		found, err := r.resolve(ctx, name, authAt(name, ref, auth))
		if err == nil {
			return found, nil
		}
		failed.add(name, err)
	}
	if len(failed.errs) == 0 {
		return "", fmt.Errorf("ask for image %s: %w", ref, runtime.ErrNotFound)
	}
	return "", failed.join()
}

// sources are the mirrors of a name's registry, and then the registry itself.
func (r *Runtime) sources(name string) (reference.Named, []sysregistriesv2.PullSource, error) {
	named, err := reference.ParseDockerRef(name) // drops a tag beside a digest: containers/image takes only one
	if err != nil {
		return nil, nil, err
	}
	registry, err := sysregistriesv2.FindRegistry(r.system(nil), named.Name())
	if err != nil || registry == nil {
		return named, []sysregistriesv2.PullSource{{Reference: named}}, err
	}
	if registry.Blocked {
		return nil, nil, fmt.Errorf("registry %s is blocked", registry.Prefix)
	}
	sources, err := registry.PullSourcesFromReference(named)
	return named, sources, err
}

// resolve asks each source of a name, until one has it.
func (r *Runtime) resolve(ctx context.Context, name string, auth *runtime.RegistryAuth) (string, error) {
	named, sources, err := r.sources(name)
	if err != nil {
		return "", err
	}
	errs := []error{}
	for _, source := range sources {
		at := r.system(authAt(source.Reference.Name(), name, auth))
		if source.Endpoint.Insecure {
			at.DockerInsecureSkipTLSVerify = types.OptionalBoolTrue
		}
		to, err := docker.NewReference(source.Reference)
		if err != nil {
			return "", err
		}
		digest, err := docker.GetDigest(ctx, at, to)
		if err == nil {
			return named.Name() + "@" + digest.String(), nil
		}
		errs = append(errs, err)
	}
	return "", errors.Join(errs...)
}
