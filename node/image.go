package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/kubernetes/pkg/credentialprovider"
	"k8s.io/kubernetes/pkg/credentialprovider/secrets"
	"k8s.io/kubernetes/pkg/util/parsers"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Pulls that fail are tried again after 10 s, doubling to 5 min, as in kubelet. An
// image that only a person can bring is looked for every 10 s: looking is cheap.
const (
	firstPullRetry = 10 * time.Second
	lastPullRetry  = 5 * time.Minute
	// showErrImagePull is for how long the first reason shows before ImagePullBackOff does.
	showErrImagePull = 2 * time.Second
)

// An imageFinder gets the images that one container needs, as its own or as volumes. Its methods block.
type imageFinder struct {
	podContext
	container string
	ran       map[string]string // see [podState]
	firstTry  bool              // no try to start the container has failed since it last ran
}

// ensure makes an image local, as the pull policy says.
func (f imageFinder) ensure(ctx context.Context, ref string, policy v1.PullPolicy) (runtime.Image, *waiting) {
	image, fault := f.find(ctx, ref, policy)
	if fault == nil && (policy != v1.PullAlways || onlyLocal(ref)) && f.a.images.Outdated(f.a.useOf(f.pod, ref), image) {
		logins, _ := f.logins(ctx, ref)
		return f.replaceOutdated(ctx, f.newRequest(ref, image, logins), policy)
	}
	return image, fault
}

func (f imageFinder) find(ctx context.Context, ref string, policy v1.PullPolicy) (runtime.Image, *waiting) {
	if _, _, _, err := parsers.ParseImageName(ref); err != nil {
		message := fmt.Sprintf("Failed to apply default image tag %q: %v", ref, err)
		f.record(v1.EventTypeWarning, "InspectFailed", "%s", message)
		return runtime.Image{}, &waiting{reason: "InvalidImageName", message: message, retry: retryConfig}
	}
	if ref == carried.SocketImage && f.a.cfg.DockerSocket != nil {
		if err := f.a.carried.load(ctx, f.a.images, f.a.cfg.DockerSocket); err != nil {
			return runtime.Image{}, f.pullFailed(ref, err.Error(), retryConfig)
		}
	}
	call, cancel := context.WithTimeout(ctx, callTimeout)
	image, err := f.a.images.Lookup(call, ref)
	cancel()
	present := err == nil
	if err != nil && !errors.Is(err, runtime.ErrNotFound) {
		message := fmt.Sprintf("Failed to inspect image %q: %v", ref, err)
		f.record(v1.EventTypeWarning, "InspectFailed", "%s", message)
		return runtime.Image{}, &waiting{reason: "ImageInspectError", message: message, retry: retryConfig, cause: err}
	}
	if onlyLocal(ref) {
		return f.localImage(ctx, f.newRequest(ref, image, nil))
	}
	logins, missing := f.logins(ctx, ref)
	r := f.newRequest(ref, image, logins)
	usable := present && f.a.images.Allowed(ref, image.ID, logins)
	if !present && policy != v1.PullAlways { // a copy may lack the name
		image, usable = f.lastImage(ctx, r)
	} else if policy != v1.PullAlways && f.pod.Annotations[keepImageAnnotation] == "true" {
		if last, here := f.lastImage(ctx, r); here {
			image, usable = last, true
		}
	}
	if usable && policy != v1.PullAlways {
		f.record(v1.EventTypeNormal, "Pulled", "Container image %q already present on machine and can be accessed by the pod", ref)
		return image, nil
	}
	if policy == v1.PullNever { // nor is it told that the image is here for others
		message := fmt.Sprintf("Container image %q is not present with pull policy of Never", ref)
		f.record(v1.EventTypeWarning, "ErrImageNeverPull", "%s", message)
		return runtime.Image{}, &waiting{reason: "ErrImageNeverPull", message: message, retry: retryConfig}
	}
	image, fault := f.pull(ctx, r, !present && policy != v1.PullAlways)
	if fault != nil && len(missing) > 0 && ctx.Err() == nil {
		f.event(v1.EventTypeWarning, "FailedToRetrieveImagePullSecret",
			"Unable to retrieve some image pull secrets (%s); attempting to pull the image may not succeed.", strings.Join(missing, ", "))
	}
	return image, fault
}

// localImage is one that no registry has: it is here, or on another peer.
func (f imageFinder) localImage(ctx context.Context, r request) (runtime.Image, *waiting) {
	image, here := r.present, r.present.ID != ""
	if !here {
		image, here = f.lastImage(ctx, r)
	}
	if !here && r.own != "" && strings.Contains(r.Ref, "@") { // a pod keeps what an earlier version has given it
		call, cancel := context.WithTimeout(ctx, callTimeout)
		own, err := f.a.images.Lookup(call, r.own)
		cancel()
		image, here = own, err == nil
	}
	if here {
		f.record(v1.EventTypeNormal, "Pulled", "Container image %q already present on machine", r.Ref)
		return image, nil
	}
	taken, err := f.a.images.Take(ctx, r.Ref)
	if err == nil {
		f.record(v1.EventTypeNormal, "Pulled", "Container image %q was taken from another peer in %v",
			r.Ref, taken.Took.Truncate(time.Millisecond))
		return taken.Image, nil
	}
	if ctx.Err() != nil {
		return runtime.Image{}, waitFor("ErrImagePull", ctx.Err())
	}
	message := fmt.Sprintf("image %q is not on this peer%s: load it with `rookery image load FILE`", r.Ref, f.a.lostImage(r.Ref))
	return runtime.Image{}, f.pullFailed(r.Ref, message, retryConfig)
}

// onlyLocal: nothing is ever fetched from a registry called localhost.
func onlyLocal(ref string) bool {
	names := runtime.Names(ref)
	return len(names) > 0 && strings.HasPrefix(names[len(names)-1], "localhost/")
}

// pull fetches an image, or falls back on one that is here. anyPeer: one of that name that another peer has will do.
func (f imageFinder) pull(ctx context.Context, r request, anyPeer bool) (runtime.Image, *waiting) {
	f.record(v1.EventTypeNormal, "Pulling", "Pulling image %q", r.Ref)
	began := time.Now()
	pulled, err := f.fetch(ctx, r, anyPeer)
	if err == nil {
		f.record(v1.EventTypeNormal, "Pulled", "Successfully pulled image %q in %v (%v including waiting). Image size: %v bytes.",
			r.Ref, pulled.Took.Truncate(time.Millisecond), time.Since(began).Truncate(time.Millisecond), pulled.Size)
	} else if ctx.Err() == nil {
		pulled.Image, err = f.withoutRegistry(ctx, r, err)
	}
	if ctx.Err() != nil {
		return runtime.Image{}, waitFor("ErrImagePull", ctx.Err())
	}
	if err != nil {
		return runtime.Image{}, f.pullFailed(r.Ref, err.Error(), 0)
	}
	return pulled.Image, nil
}

// pullFailed records the events of a failed pull. retry is the pause before the next try; 0: it grows with each failure.
func (f imageFinder) pullFailed(ref, message string, retry time.Duration) *waiting {
	f.record(v1.EventTypeWarning, "Failed", "Failed to pull image %q: %s", ref, message)
	f.record(v1.EventTypeWarning, "Failed", "Error: ErrImagePull")
	return &waiting{reason: "ErrImagePull", message: message, retry: retry, image: ref}
}

// record records an event of the container.
func (f imageFinder) record(kind, reason, format string, args ...any) {
	f.containerEvent(f.container, kind, reason, format, args...)
}

// logins are the pod's for the image's registry, and the names of its secrets that
// are not there. A service account's secrets are in the pod: the API puts them there.
func (f imageFinder) logins(ctx context.Context, ref string) (logins []credentialprovider.TrackedAuthConfig, missing []string) {
	var pullSecrets []v1.Secret
	objects := f.a.objects.forPod(ctx, f.pod.UID)
	for _, to := range f.pod.Spec.ImagePullSecrets {
		if to.Name == "" {
			continue
		}
		secret, err := objects.Secret(f.pod.Namespace, to.Name)
		if err != nil {
			if !apierrors.IsNotFound(err) {
				f.warn("get image pull secret", "secret", to.Name, "err", err)
			}
			missing = append(missing, to.Name)
			continue
		}
		pullSecrets = append(pullSecrets, *secret)
	}
	logins, err := loginsFor(ref, pullSecrets)
	if err != nil {
		f.event(v1.EventTypeWarning, "FailedToRetrieveImagePullSecret", "An image pull secret cannot be read: %v", err)
	}
	return logins, missing
}

// loginsFor are those in Secrets for the registry of an image.
func loginsFor(ref string, pullSecrets []v1.Secret) ([]credentialprovider.TrackedAuthConfig, error) {
	keyring, err := secrets.MakeDockerKeyring(pullSecrets, &credentialprovider.BasicDockerKeyring{})
	if err != nil {
		return nil, err
	}
	logins, _ := keyring.Lookup(repository(ref)) // not found: none
	return logins, nil
}

func repository(image string) string {
	name, _, _, err := parsers.ParseImageName(image)
	if err != nil {
		return image
	}
	return name
}
