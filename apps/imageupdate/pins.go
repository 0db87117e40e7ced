package imageupdate

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"github.com/opencontainers/go-digest"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/workloads"
)

// pins are digests, by the image as a template names it.
type pins map[string]string

// pinsOf reads [workloads.ImageDigestsAnnotation]. What is malformed counts as absent: the tag then says which image it is.
func pinsOf(annotations map[string]string) pins {
	all := pins{}
	text, ok := annotations[workloads.ImageDigestsAnnotation]
	if !ok || json.Unmarshal([]byte(text), &all) != nil || all == nil {
		return pins{}
	}
	maps.DeleteFunc(all, func(_, value string) bool { return !digest.DigestRegexpAnchored.MatchString(value) })
	return all
}

func (p pins) String() string {
	text, _ := json.Marshal(p) // strings always can be
	return string(text)
}

// pinned is a reference with that digest, in place of any other.
func pinned(ref, digest string) string { return tagged(ref) + "@" + digest }

// tagged is a reference without its digest.
func tagged(ref string) string {
	name, _, _ := strings.Cut(ref, "@")
	return name
}

// original is how the template names an image of a pod with these pins.
func (p pins) original(image string) string {
	for ref, digest := range p {
		if pinned(ref, digest) == image {
			return ref
		}
	}
	return image
}

func workloadOf(pod *corev1.Pod) workload {
	kind, name := workloads.Of(pod)
	return workload{pod.Namespace, kind, name}
}

func revisionOf(pod *metav1.ObjectMeta) string {
	return pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey] + pod.Labels[appsv1.ControllerRevisionHashLabelKey]
}

// Pin is called by admission for each new pod. It returns what takes the place of its images, and notes that in the
// pod's [workloads.ImageDigestsAnnotation].
func (u *Updater) Pin(ctx context.Context, pod *metav1.ObjectMeta) (map[string]string, error) {
	all := pinsOf(pod.Annotations)
	entries, err := read(u.cfg.Store)
	if err != nil {
		u.cfg.Log.Error("a pod gets only the digests of its template", "err", err) // the leader writes the record anew
	}
	of := workloadOf(&corev1.Pod{ObjectMeta: *pod})
	for _, e := range entries {
		if e.workload != of || e.Base == "" || all[e.Ref] != "" {
			continue
		}
		clients, err := u.cfg.Clients()
		if err != nil {
			return nil, err
		}
		object, err := get(ctx, clients.Typed, of)
		if err != nil {
			return nil, fmt.Errorf("find the digest of %s: %w", e.Ref, err)
		}
		if digest := e.fallback(object, revisionOf(pod)); digest != "" {
			all[e.Ref] = digest
			metav1.SetMetaDataAnnotation(pod, workloads.ImageDigestsAnnotation, all.String())
		}
	}
	images := map[string]string{}
	for ref, digest := range all {
		images[ref] = pinned(ref, digest)
	}
	return images, nil
}

// fallback is the digest for a pod whose template has none, of a workload that has been updated. The tag would give it
// the very image that was undone. Empty: the tag decides.
func (e entry) fallback(of *object, revision string) string {
	if of == nil || of.UID != e.UID || !of.asks() {
		return ""
	}
	if revision == e.BaseRevision {
		return e.Base
	}
	return e.Current
}
