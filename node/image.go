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
	"github.com/rundigitalplatform/rookery/internal/backoff"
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

// ensureImage makes an image local that a container needs, as its own or in a
// volume, as the pull policy says, and notes which one it was.
func (w *worker) ensureImage(ctx context.Context, pod *v1.Pod, container, ref string, policy v1.PullPolicy) (runtime.Image, *waiting) {
	image, fault := w.findImage(ctx, pod, container, ref, policy)
	if fault == nil && (policy != v1.PullAlways || onlyLocal(ref)) && w.a.images.Outdated(w.a.useOf(pod, ref), image) {
		logins, _ := w.logins(ctx, pod, ref)
		image, fault = w.replaceOutdated(ctx, pod, w.newRequest(pod, container, ref, image, logins), policy)
	}
	if fault == nil {
		w.mu.Lock()
		w.ran[ref] = image.ID
		w.mu.Unlock()
	}
	return image, fault
}

func (w *worker) findImage(ctx context.Context, pod *v1.Pod, container, ref string, policy v1.PullPolicy) (runtime.Image, *waiting) {
	if _, _, _, err := parsers.ParseImageName(ref); err != nil {
		w.containerEvent(container, v1.EventTypeWarning, "InspectFailed", "Failed to apply default image tag %q: %v", ref, err)
		return runtime.Image{}, &waiting{"InvalidImageName", fmt.Sprintf("Failed to apply default image tag %q: %v", ref, err), retryConfig, nil}
	}
	if ref == carried.SocketImage && w.a.cfg.DockerSocket != nil {
		if err := w.a.carried.load(ctx, w.a.images, w.a.cfg.DockerSocket); err != nil {
			return runtime.Image{}, w.pullFailed(container, ref, err.Error(), retryConfig)
		}
	}
	call, cancel := context.WithTimeout(ctx, callTimeout)
	image, err := w.a.images.Lookup(call, ref)
	cancel()
	present := err == nil
	if err != nil && !errors.Is(err, runtime.ErrNotFound) {
		message := fmt.Sprintf("Failed to inspect image %q: %v", ref, err)
		w.containerEvent(container, v1.EventTypeWarning, "InspectFailed", "%s", message)
		return runtime.Image{}, &waiting{"ImageInspectError", message, retryConfig, err}
	}
	if onlyLocal(ref) {
		return w.localImage(ctx, w.newRequest(pod, container, ref, image, nil))
	}
	logins, missing := w.logins(ctx, pod, ref)
	r := w.newRequest(pod, container, ref, image, logins)
	usable := present && w.a.images.Allowed(ref, image.ID, logins)
	if !present && policy != v1.PullAlways { // a copy may lack the name
		image, usable = w.lastImage(ctx, r)
	} else if policy != v1.PullAlways && pod.Annotations[keepImageAnnotation] == "true" {
		if last, here := w.lastImage(ctx, r); here {
			image, usable = last, true
		}
	}
	if usable && policy != v1.PullAlways {
		w.containerEvent(container, v1.EventTypeNormal, "Pulled", "Container image %q already present on machine and can be accessed by the pod", ref)
		return image, nil
	}
	if policy == v1.PullNever { // nor is it told that the image is here for others
		message := fmt.Sprintf("Container image %q is not present with pull policy of Never", ref)
		w.containerEvent(container, v1.EventTypeWarning, "ErrImageNeverPull", "%s", message)
		return runtime.Image{}, &waiting{"ErrImageNeverPull", message, retryConfig, nil}
	}
	image, fault := w.pull(ctx, r, !present && policy != v1.PullAlways)
	if fault != nil && len(missing) > 0 && ctx.Err() == nil {
		w.event(v1.EventTypeWarning, "FailedToRetrieveImagePullSecret", "Unable to retrieve some image pull secrets (%s); attempting to pull the image may not succeed.", strings.Join(missing, ", "))
	}
	return image, fault
}

// localImage is one that no registry has: it is here, or on another peer.
func (w *worker) localImage(ctx context.Context, r request) (runtime.Image, *waiting) {
	image, here := r.present, r.present.ID != ""
	if !here {
		image, here = w.lastImage(ctx, r)
	}
	if !here && r.own != "" && strings.Contains(r.Ref, "@") { // a pod keeps what an earlier version has given it
		call, cancel := context.WithTimeout(ctx, callTimeout)
		own, err := w.a.images.Lookup(call, r.own)
		cancel()
		image, here = own, err == nil
	}
	if here {
		w.containerEvent(r.container, v1.EventTypeNormal, "Pulled", "Container image %q already present on machine", r.Ref)
		return image, nil
	}
	taken, err := w.a.images.Take(ctx, r.Ref)
	if err == nil {
		w.containerEvent(r.container, v1.EventTypeNormal, "Pulled", "Container image %q was taken from another peer in %v", r.Ref, taken.Took.Truncate(time.Millisecond))
		return taken.Image, nil
	}
	if ctx.Err() != nil {
		return runtime.Image{}, &waiting{"ErrImagePull", ctx.Err().Error(), 0, nil}
	}
	message := fmt.Sprintf("image %q is not on this peer%s: load it with `rookery image load FILE`", r.Ref, w.a.lostImage(r.Ref))
	return runtime.Image{}, w.pullFailed(r.container, r.Ref, message, retryConfig)
}

// onlyLocal: nothing is ever fetched from a registry called localhost.
func onlyLocal(ref string) bool {
	names := runtime.Names(ref)
	return len(names) > 0 && strings.HasPrefix(names[len(names)-1], "localhost/")
}

// pull fetches an image, or falls back on one that is here. anyPeer: one of that name that another peer has will do.
func (w *worker) pull(ctx context.Context, r request, anyPeer bool) (runtime.Image, *waiting) {
	w.containerEvent(r.container, v1.EventTypeNormal, "Pulling", "Pulling image %q", r.Ref)
	began := time.Now()
	pulled, err := w.fetch(ctx, r, anyPeer)
	if err == nil {
		w.containerEvent(r.container, v1.EventTypeNormal, "Pulled", "Successfully pulled image %q in %v (%v including waiting). Image size: %v bytes.",
			r.Ref, pulled.Took.Truncate(time.Millisecond), time.Since(began).Truncate(time.Millisecond), pulled.Size)
	} else if ctx.Err() == nil {
		pulled.Image, err = w.withoutRegistry(ctx, r, err)
	}
	if ctx.Err() != nil {
		return runtime.Image{}, &waiting{"ErrImagePull", ctx.Err().Error(), 0, nil}
	}
	if err != nil {
		return runtime.Image{}, w.pullFailed(r.container, r.Ref, err.Error(), w.pullRetry(r.container))
	}
	return pulled.Image, nil
}

// pullRetry is the pause before a container's next pull.
func (w *worker) pullRetry(container string) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return backoff.Delay(w.memory[container].Tries, firstPullRetry, lastPullRetry)
}

// pullFailed tells the failure, and a moment later that the next try is held back.
func (w *worker) pullFailed(container, ref, message string, retry time.Duration) *waiting {
	w.containerEvent(container, v1.EventTypeWarning, "Failed", "Failed to pull image %q: %s", ref, message)
	w.containerEvent(container, v1.EventTypeWarning, "Failed", "Error: ErrImagePull")
	time.AfterFunc(showErrImagePull, func() {
		w.mu.Lock()
		m := w.memory[container]
		held := !w.steps.closed && m.Waiting != nil && m.Waiting.Reason == "ErrImagePull" && w.busy[container] == nil
		if held {
			m.Waiting = &v1.ContainerStateWaiting{
				Reason:  "ImagePullBackOff",
				Message: fmt.Sprintf("Back-off pulling image %q: ErrImagePull: %s", ref, message),
			}
		}
		w.mu.Unlock()
		if held {
			w.containerEvent(container, v1.EventTypeNormal, "BackOff", "Back-off pulling image %q", ref)
			w.containerEvent(container, v1.EventTypeWarning, "Failed", "Error: ImagePullBackOff")
			w.kick()
		}
	})
	return &waiting{"ErrImagePull", message, retry, nil}
}

// logins are the pod's for the image's registry, and the names of its secrets that
// are not there. A service account's secrets are in the pod: the API puts them there.
func (w *worker) logins(ctx context.Context, pod *v1.Pod, ref string) (logins []credentialprovider.TrackedAuthConfig, missing []string) {
	var pullSecrets []v1.Secret
	objects := w.a.objects.forPod(ctx, pod.UID)
	for _, to := range pod.Spec.ImagePullSecrets {
		if to.Name == "" {
			continue
		}
		secret, err := objects.Secret(pod.Namespace, to.Name)
		if err != nil {
			if !apierrors.IsNotFound(err) {
				w.a.log.Warn("get image pull secret", "pod", w.name(), "secret", to.Name, "err", err)
			}
			missing = append(missing, to.Name)
			continue
		}
		pullSecrets = append(pullSecrets, *secret)
	}
	logins, err := loginsFor(ref, pullSecrets)
	if err != nil {
		w.event(v1.EventTypeWarning, "FailedToRetrieveImagePullSecret", "An image pull secret cannot be read: %v", err)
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
