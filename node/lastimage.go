package node

import (
	"context"
	"errors"
	"fmt"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/kubernetes/pkg/credentialprovider"

	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/node/images/ahead"
	"github.com/rundigitalplatform/rookery/runtime"
)

// request is a container's for an image that is not simply here.
type request struct {
	images.Use
	logins []credentialprovider.TrackedAuthConfig
	// present is the local image of that name, without an ID if there is none.
	present runtime.Image
	// own is the id of the image that the pod itself last had under that name; empty if it has not run.
	own string
	// known: the workload has run it. hurry: in this revision, so that the pod replaces one that failed, or restarts.
	known, hurry bool
}

func (f imageFinder) newRequest(ref string, present runtime.Image, logins []credentialprovider.TrackedAuthConfig) request {
	r := request{Use: f.a.useOf(f.pod, ref), logins: logins, present: present, own: f.ran[ref]}
	last, ok := f.a.images.LastRun(r.Use)
	r.known = ok || r.own != ""
	r.hurry = r.own != "" || ok && last.Revision == ahead.Revision(f.pod)
	return r
}

// loaded says whether the local image of that name was brought by hand.
func (f imageFinder) loaded(r request) bool {
	return r.present.ID != "" && !f.a.images.Pulled(r.present.ID)
}

// keepImageAnnotation of a pod has it start with the image that its workload last ran, also if its tag has another.
const keepImageAnnotation = "rookery.io/keep-image"

// lastImage is the local image that the pod, or else its workload, last ran, if the pod may use it. One that is named by
// its digest can be no other.
func (f imageFinder) lastImage(ctx context.Context, r request) (runtime.Image, bool) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if strings.Contains(r.Ref, "@") && r.present.ID != "" {
		return r.present, f.a.images.Allowed(r.Ref, r.present.ID, r.logins)
	}
	if r.own != "" {
		if image, err := f.a.images.Lookup(ctx, r.own); err == nil && f.a.images.Allowed(r.Ref, image.ID, r.logins) {
			return image, true
		}
	}
	image, err := f.a.images.Last(ctx, r.Use, r.logins)
	return image, err == nil
}

// replaceOutdated is the image for a container whose tag here is [images.Manager.Outdated]: the one that its workload
// last ran, or else its registry's. Without either, a pod waits if it takes over from another peer's.
// That of a new revision, of a DaemonSet or without a controller does not.
func (f imageFinder) replaceOutdated(ctx context.Context, r request, policy v1.PullPolicy) (runtime.Image, *waiting) {
	if r.own == r.present.ID {
		return r.present, nil // it only restarts
	}
	last, err := f.a.images.TakeLast(ctx, r.Use, r.logins)
	if !f.a.images.Outdated(r.Use, r.present) { // the two could be compared only now
		return r.present, nil
	}
	if err == nil {
		f.record(v1.EventTypeNormal, "Pulled",
			"The image %q on this peer is outdated, so the one that this workload last ran is used (%.19s)", r.Ref, last.ID)
		return last, nil
	}
	if policy != v1.PullNever && !onlyLocal(r.Ref) {
		pulled, unpulled := f.a.images.Update(images.Impatient(ctx), r.Ref, r.logins)
		if unpulled != nil {
			err = fmt.Errorf("%w; %w", err, unpulled)
		} else if !f.a.images.Outdated(r.Use, pulled.Image) {
			return pulled.Image, nil
		}
	}
	if ctx.Err() != nil {
		return runtime.Image{}, waitFor("ErrImagePull", ctx.Err())
	}
	message := fmt.Sprintf("the image %q on this peer may be older than the workload's data: %v", r.Ref, err)
	if owner := metav1.GetControllerOf(f.pod); !r.hurry || owner == nil || owner.Kind == "DaemonSet" {
		f.record(v1.EventTypeWarning, "ImageOutdated", "The pod starts, although %s", message)
		return r.present, nil
	}
	message += ". Bring its last peer back, or load the right image with `rookery image load FILE`; " +
		"`rookery rollout restart` accepts this one, as does creating a Job again"
	return runtime.Image{}, f.pullFailed(r.Ref, message, 0)
}

// fetch gets an image from its registry or another peer. If there is something to fall back on, it first asks whether
// the registry can be reached, which Podman would try for minutes.
func (f imageFinder) fetch(ctx context.Context, r request, anyPeer bool) (images.Pulled, error) {
	if anyPeer {
		return f.a.images.Get(ctx, r.Ref, r.logins)
	}
	last, here := f.lastImage(ctx, r)
	if !here && !r.known && !f.loaded(r) && !f.a.images.Kept(r.present.ID) {
		return f.a.images.Pull(ctx, r.Ref, r.logins)
	}
	// If the short wait has led nowhere before, the registry gets its time.
	current, err := f.a.images.Current(ctx, r.Ref, r.logins, r.hurry && (here || f.firstTry))
	unreachable := errors.Is(err, runtime.ErrUnreachable)
	// Podman may have a proxy that the daemon lacks. A new revision has the time to find that out.
	mayBeNewer := r.known && !f.loaded(r) && !(here && strings.Contains(r.Ref, "@"))
	if unreachable && mayBeNewer && (!r.hurry || f.a.images.Proxied(r.Ref)) {
		if pulled, err := f.a.images.PullAnyway(ctx, r.Ref, r.logins); !errors.Is(err, runtime.ErrUnreachable) {
			return pulled, err
		}
	}
	if err == nil || unreachable {
		return current, err
	}
	if here && r.hurry {
		ctx = images.Impatient(ctx)
	}
	if here && f.a.images.Pulled(last.ID) {
		return f.a.images.Update(ctx, r.Ref, r.logins)
	}
	return f.a.images.Pull(ctx, r.Ref, r.logins)
}

// withoutRegistry is the image that a container gets after its pull failed with cause, or why there is none.
func (f imageFinder) withoutRegistry(ctx context.Context, r request, cause error) (runtime.Image, error) {
	unreachable := errors.Is(cause, runtime.ErrUnreachable)
	image, here := f.lastImage(ctx, r)
	// A registry refuses the names of many loaded images, since it has never had them.
	if f.loaded(r) && (f.a.images.Supersedes(r.Use, r.present.ID) || here && image.ID == r.present.ID || !here && !unreachable) {
		return f.useLoaded(r, cause), nil
	}
	if !unreachable {
		return runtime.Image{}, cause
	}
	if !here && !r.known {
		return f.usePrefetched(ctx, r, cause)
	}
	if !here {
		var err error
		if image, err = f.a.images.TakeLast(ctx, r.Use, r.logins); err != nil {
			return runtime.Image{}, fmt.Errorf("%w; %w. `rookery image load FILE` loads one", cause, err)
		}
	}
	if f.loaded(r) && image.ID == r.present.ID {
		return f.useLoaded(r, cause), nil
	}
	f.record(v1.EventTypeWarning, "RegistryUnreachable",
		"The registry of %q cannot be reached, so the image that this workload last ran is used (%.19s): %v", r.Ref, image.ID, cause)
	return image, nil
}

func (f imageFinder) useLoaded(r request, cause error) runtime.Image {
	f.record(v1.EventTypeNormal, "Pulled",
		"Container image %q was loaded on this machine and is used, as it cannot be pulled: %v", r.Ref, cause)
	return r.present
}

// usePrefetched is the image that this peer or another has fetched ahead for an update. Without one the error is cause.
func (f imageFinder) usePrefetched(ctx context.Context, r request, cause error) (runtime.Image, error) {
	image := r.present
	if !f.a.images.Kept(image.ID) || !f.a.images.Allowed(r.Ref, image.ID, r.logins) {
		taken, err := f.a.images.TakeKept(ctx, r.Ref, r.logins)
		if err != nil { // a copy that failed is logged
			return runtime.Image{}, cause
		}
		image = taken.Image
	}
	f.record(v1.EventTypeWarning, "RegistryUnreachable",
		"The registry of %q cannot be reached, so the image that was fetched ahead is used (%.19s): %v", r.Ref, image.ID, cause)
	return image, nil
}
