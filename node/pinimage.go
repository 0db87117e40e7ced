package node

import (
	"context"
	"errors"
	"fmt"

	v1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/pkg/credentialprovider"

	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
)

// PinImage is [images.Manager.Pin].
func (a *Agent) PinImage(ctx context.Context, ref string) (images.Pinned, error) {
	return a.images.Pin(ctx, ref)
}

// PullImage gets the image that a registry has now, ahead of any pod. The imagePullSecret, which may be nil, is used
// only if the registry gives nothing without it, so that a public image stays everybody's.
func (a *Agent) PullImage(ctx context.Context, ref string, pullSecret *v1.Secret) error {
	if pullSecret == nil {
		_, err := a.images.Update(ctx, ref, nil)
		return err
	}
	logins, err := loginsFor(ref, []v1.Secret{*pullSecret})
	if err != nil {
		return fmt.Errorf("read the login: %w", err)
	}
	// The machine's login comes last: it would make a private image look public, and other peers may lack it.
	anonymous := []credentialprovider.TrackedAuthConfig{{}}
	_, err = a.images.Update(ctx, ref, append(anonymous, logins...))
	if errors.Is(err, runtime.ErrUnreachable) && ctx.Err() == nil { // as by a rate limit for anonymous pulls
		_, err = a.images.Update(ctx, ref, logins)
	}
	return err
}

// TakeImage gets an image of that name from another peer. [runtime.ErrNotFound] if none has one.
func (a *Agent) TakeImage(ctx context.Context, ref string) error {
	_, err := a.images.Take(ctx, ref)
	return err
}

// DiscardImage is [images.Manager.Discard].
func (a *Agent) DiscardImage(ctx context.Context, id string, known []string) (removed bool, kept string, _ error) {
	return a.images.Discard(ctx, id, known, a.sweepLayers)
}

// PrefetchImage is [images.Manager.Prefetch], for pods with these imagePullSecrets.
func (a *Agent) PrefetchImage(ctx context.Context, ref string, pullSecrets []v1.Secret) error {
	logins, err := loginsFor(ref, pullSecrets)
	if err != nil {
		return fmt.Errorf("read the imagePullSecrets: %w", err)
	}
	return a.images.Prefetch(ctx, ref, logins)
}

// ImageAllowed is [images.Manager.Allowed], for pods with these imagePullSecrets.
func (a *Agent) ImageAllowed(ref, id string, pullSecrets []v1.Secret) (bool, error) {
	logins, err := loginsFor(ref, pullSecrets)
	if err != nil {
		return false, fmt.Errorf("read the imagePullSecrets: %w", err)
	}
	return a.images.Allowed(ref, id, logins), nil
}

// ResolveImage is [images.Manager.Resolve], for pods with these imagePullSecrets.
func (a *Agent) ResolveImage(ctx context.Context, ref string, pullSecrets []v1.Secret) (string, error) {
	logins, err := loginsFor(ref, pullSecrets)
	if err != nil {
		return "", fmt.Errorf("read the imagePullSecrets: %w", err)
	}
	return a.images.Resolve(ctx, ref, logins)
}

// KeepImage is [images.Manager.Keep].
func (a *Agent) KeepImage(id, owner, revision string) { a.images.Keep(id, owner, revision) }
