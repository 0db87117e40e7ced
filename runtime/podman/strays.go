package podman

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/containers/podman/v4/pkg/bindings"

	"github.com/rundigitalplatform/rookery/runtime"
)

// create asks a service for what has a container of that name. A Podman that dies while it creates one leaves it in
// the storage and not in its database. Such a stray keeps the name, and belongs to no pod: it is removed first.
func (r *Runtime) create(ctx context.Context, e *engine, name string, ask func(context.Context) (string, error)) (string, error) {
	r.creations(name, 1)
	defer r.creations(name, -1)
	id, err := call(ctx, e, ask)
	if !errors.Is(err, runtime.ErrExists) || r.creations(name, 0) > 1 { // one that is half-way looks the same
		return id, err
	}
	known, askErr := call(ctx, r.engine, func(ctx context.Context) (bool, error) { return inDatabase(ctx, name) })
	if known || askErr != nil {
		return "", errors.Join(err, askErr)
	}
	if err := r.RemoveContainer(ctx, name); err != nil {
		return "", fmt.Errorf("its name is held by a leftover of an earlier attempt: %w", err)
	}
	return call(ctx, e, ask)
}

// inDatabase is containers.Exists, which takes any failure for a no.
func inDatabase(ctx context.Context, name string) (bool, error) {
	client, err := bindings.GetClient(ctx)
	if err != nil {
		return false, err
	}
	resp, err := client.DoRequest(ctx, nil, http.MethodGet, "/containers/%s/exists", nil, nil, name)
	if err != nil {
		return false, err
	}
	defer resp.Body.Close()
	return resp.StatusCode != http.StatusNotFound, nil
}

// creations counts those of a name that are under way.
func (r *Runtime) creations(name string, more int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.creating[name] + more
	if r.creating[name] = n; n == 0 {
		delete(r.creating, name)
	}
	return n
}
