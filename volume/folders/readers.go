package folders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume/bindmount"
)

// reader is a running container that [folder.Reads] a folder. It has a copy of the mounts from its start. Propagation
// would keep that current, but would make the folder writable below a read-only mount.
type reader struct {
	pod       *v1.Pod
	container string // its ID
	path      string // of the folder in it
}

func readersOf(pod *v1.Pod, path string) (all []reader) {
	for _, v := range pod.Spec.Volumes {
		if !folder.Reads(pod, v, path) {
			continue
		}
		running := map[string]string{}
		for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
			if s.State.Running != nil {
				_, running[s.Name], _ = strings.Cut(s.ContainerID, "://")
			}
		}
		for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
			for _, m := range c.VolumeMounts {
				inside := filepath.Join("/", m.MountPath, strings.TrimPrefix(path, v.HostPath.Path))
				// What the pod itself mounts there has to stay.
				own := func(other v1.VolumeMount) bool { return folder.Contains(inside, filepath.Join("/", other.MountPath)) }
				if m.Name == v.Name && running[c.Name] != "" && !slices.ContainsFunc(c.VolumeMounts, own) {
					all = append(all, reader{pod, running[c.Name], inside})
				}
			}
		}
	}
	return all
}

// wakeForReader wakes the folders that a pod reads.
func (m *Manager) wakeForReader(obj any) {
	if pod, is := obj.(*v1.Pod); is && pod.Spec.NodeName == m.cfg.Self {
		for _, w := range m.all() {
			if len(readersOf(pod, w.seen.Load().Path)) > 0 {
				signal(w.wake)
			}
		}
	}
}

// withReaders gives the readers each mount at once, so that no backup takes the cover for the folder.
type withReaders struct {
	volumeSide
	show func() error
}

func (v withReaders) seal() error { return cmp.Or(v.volumeSide.seal(), v.show()) }
func (v withReaders) bind() error { return cmp.Or(v.volumeSide.bind(), v.show()) }

// showReaders has the folder's readers see what the machine does.
func (w *worker) showReaders(ctx context.Context) error {
	var readers []reader
	for _, obj := range w.cfg.Informers.Pods().Informer().GetStore().List() {
		if pod := obj.(*v1.Pod); pod.Spec.NodeName == w.cfg.Self {
			readers = append(readers, readersOf(pod, w.record.Path)...)
		}
	}
	if len(readers) == 0 || w.record.Phase == ordinary && !w.record.File { // a directory's mounts end with its cover
		w.shown = nil
		return nil
	}
	parent, err := openParent(w.record.Path)
	if err != nil {
		return ignoreMissing(err)
	}
	defer parent.Close()
	shown := map[string]int{}
	for _, r := range readers {
		pid, failed := w.shown[r.container], error(nil)
		if pid == 0 || !bindmount.HasCopy(parent, pid, r.path) {
			pid, failed = w.showReader(ctx, r, parent)
		}
		if failed == nil {
			shown[r.container] = pid
		} else {
			err = errors.Join(err, fmt.Errorf("the pod %s/%s does not see its current files, so stop or restart that: %w",
				r.pod.Namespace, r.pod.Name, failed))
		}
	}
	w.shown = shown
	return err
}

// showReader returns the container's process; 0: it has ended.
func (w *worker) showReader(ctx context.Context, r reader, parent *os.File) (pid int, _ error) {
	ctx, cancel := context.WithTimeout(ctx, keeperPatience)
	defer cancel()
	sandboxes, err := w.cfg.Sandboxes(ctx, r.pod)
	for _, s := range sandboxes {
		for _, c := range s.Containers {
			if c.ID == r.container && c.PID != 0 {
				return c.PID, ignoreMissing(bindmount.Copy(parent, c.PID, r.path))
			}
		}
	}
	return 0, err
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
