package imageupdate

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

// running is what the pods of a workload show of one of its images.
type running struct {
	pod       *corev1.Pod // any of them
	ids       []string    // of the containers that have started, sorted
	revisions []string
}

// observe has the images with a tag at a registry, of the pods that are meant to go on. Jobs end before it matters.
func observe(pods []*corev1.Pod) map[use]*running {
	all := map[use]*running{}
	for _, pod := range pods {
		of := workloadOf(pod)
		if of.Kind == "Job" || podutil.IsPodTerminal(pod) || pod.DeletionTimestamp != nil {
			continue
		}
		pins, statuses := pinsOf(pod.Annotations), slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
		for _, c := range containers(&pod.Spec) {
			u := use{of, pins.original(c.Image)}
			if c.ImagePullPolicy == corev1.PullNever || !movable(u.Ref) {
				continue
			}
			if all[u] == nil {
				all[u] = &running{pod: pod}
			}
			r := all[u]
			r.revisions = include(r.revisions, revisionOf(&pod.ObjectMeta))
			if status, _ := podutil.GetContainerStatus(statuses, c.Name); status.ImageID != "" {
				r.ids = include(r.ids, status.ImageID)
			}
		}
	}
	return all
}

func include(sorted []string, s string) []string {
	if i, found := slices.BinarySearch(sorted, s); !found {
		return slices.Insert(sorted, i, s)
	}
	return sorted
}

// movable tells whether a reference has a tag at a registry. One with only a digest has none; one with neither, "latest".
func movable(ref string) bool {
	name := tagged(ref)
	hasTag := strings.LastIndexByte(name, ':') > strings.LastIndexByte(name, '/')
	return !strings.HasPrefix(ref, "localhost/") && (hasTag || name == ref)
}

// catalog is what the peers have answered about images. A pod's status has only one of an image's several digests.
type catalog []facts.Peer

// find returns what all peers know together of the image with that name by digest.
func (c catalog) find(name string) (image facts.Image, found bool) {
	for _, peer := range c {
		if have, ok := peer.Images[name]; ok && (!found || image.Index == "") {
			image, found = have, true
		}
	}
	return image, found
}

// pulled tells whether all of these images are known to be a registry's. What was loaded by hand is the user's choice.
func (c catalog) pulled(ids []string) bool {
	return !slices.ContainsFunc(ids, func(id string) bool {
		image, found := c.find(id)
		return !found || image.Loaded || !strings.Contains(id, "@")
	})
}

func (c catalog) loaded(id string) bool {
	image, _ := c.find(id)
	return image.Loaded
}

// same tells whether two names by digest stand for one image, as do an index and the manifest of a peer's architecture.
func (c catalog) same(a, b string) bool {
	return digestOf(a) == digestOf(b) || slices.ContainsFunc(c, func(peer facts.Peer) bool {
		x, y := peer.Images[a], peer.Images[b]
		return x.ID != "" && (x.ID == y.ID || x.Index == digestOf(b))
	})
}

// unchanged tells whether the running images are those that a tag's name by digest stands for, on each architecture. An
// index is new whenever any architecture is rebuilt, which the peers can tell only once they have fetched it.
func (c catalog) unchanged(ids []string, name string) bool {
	current := map[string]bool{}
	for _, peer := range c {
		for have, image := range peer.Images {
			if have == name || image.Index == digestOf(name) {
				current[image.ID] = true
			}
		}
	}
	return !slices.ContainsFunc(ids, func(id string) bool {
		return digestOf(id) != digestOf(name) && (!c.same(id, name) || slices.ContainsFunc(c, func(peer facts.Peer) bool {
			image, has := peer.Images[id]
			return has && !current[image.ID]
		}))
	})
}

// common is the digest that finds all of these images, of the index where one is known. Empty if they differ.
func (c catalog) common(ids []string) (digest string) {
	for i, id := range ids {
		own := digestOf(id)
		if image, _ := c.find(id); image.Index != "" {
			own = image.Index
		}
		if i > 0 && own != digest && !c.same(ids[0], id) {
			return ""
		}
		if i == 0 {
			digest = own
		}
	}
	return digest
}

func digestOf(name string) string { return name[strings.IndexByte(name, '@')+1:] }
