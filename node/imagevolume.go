package node

import (
	"context"
	"fmt"
	"sync"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/node/mounts"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// imageVolumes are the images that a container mounts as volumes.
type imageVolumes struct {
	paths map[string]string // where their files are, by volume name
	ids   map[string]string // by reference
}

// mountImages makes the files of the container's image volumes readable. After a fault it returns those that it has found.
func (c creator) mountImages(ctx context.Context, finder imageFinder) (imageVolumes, *waiting) {
	out := imageVolumes{paths: map[string]string{}, ids: map[string]string{}}
	for _, vm := range c.container.VolumeMounts {
		v := mounts.Find(c.pod, vm.Name)
		if v == nil || v.Image == nil || out.paths[v.Name] != "" {
			continue
		}
		ref := v.Image.Reference
		if ref == "" {
			return out, waitFor("CreateContainerConfigError",
				fmt.Errorf("volume %q names no image: set volumes[].image.reference", v.Name))
		}
		image, fault := finder.ensure(ctx, ref, v.Image.PullPolicy)
		if fault != nil {
			return out, fault
		}
		out.ids[ref], finder.ran[ref] = image.ID, image.ID
		path, err := c.mountImage(ctx, ref, image)
		if err != nil {
			c.containerEvent(c.container.Name, v1.EventTypeWarning, "Failed", "Error: %v", err)
			return out, waitFor("CreateContainerError", fmt.Errorf("volume %q: %w", v.Name, err))
		}
		out.paths[v.Name] = path
	}
	return out, nil
}

// seedVolumes fills the empty volumes that are to begin with the files of the container's image.
func (c creator) seedVolumes(ctx context.Context) error {
	mounted := sync.OnceValues(func() (string, error) { return c.mountImage(ctx, c.container.Image, c.image) })
	return c.a.mounts.Seed(ctx, c.pod, c.options, c.container.Name, mounted)
}

// mountImage returns the path of an image's files.
func (c creator) mountImage(ctx context.Context, ref string, image runtime.Image) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	path, err := c.a.cfg.Runtime.MountImage(ctx, c.sandbox.ID, c.a.images.Named(ref, image))
	if err != nil {
		c.a.images.Forget(ref) // a missing image may be the cause
	}
	return path, err
}

// imageRefs are the images that a pod names, of containers and of volumes.
func imageRefs(pod *v1.Pod) []string {
	var out []string
	for _, c := range spec.Containers(pod) {
		out = append(out, c.Image)
	}
	for i := range pod.Spec.Volumes {
		if image := pod.Spec.Volumes[i].Image; image != nil && image.Reference != "" {
			out = append(out, image.Reference)
		}
	}
	return out
}
