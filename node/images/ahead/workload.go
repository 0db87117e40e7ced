package ahead

import (
	"bytes"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Workload names what a pod belongs to, as namespace/kind/name, so that the pod that replaces it has the same.
// isCronJob tells whether the pod's namespace has one of that name.
func Workload(pod *v1.Pod, isCronJob func(name string) bool) string {
	kind, name := workloads.Of(pod)
	if i := strings.LastIndexByte(name, '-'); kind == "Job" && i > 0 {
		if parent, suffix := name[:i], name[i+1:]; strings.Trim(suffix, "0123456789") == "" && isCronJob(parent) {
			kind, name = "CronJob", parent
		}
	}
	return pod.Namespace + "/" + strings.ToLower(kind) + "/" + name
}

// Revision is the same for a pod and the one that replaces it after a failure, and another after an update.
func Revision(pod *v1.Pod) string {
	owner := metav1.GetControllerOf(pod)
	if owner == nil {
		return ""
	}
	return string(owner.UID) + pod.Labels[appsv1.ControllerRevisionHashLabelKey]
}

func kindOf(workload string) string { return strings.Split(workload, "/")[1] }

// lasts is false for pods and Jobs, which come and go too often for a write or a call of the engine on every peer.
func lasts(use images.Use) bool {
	return kindOf(use.Workload) != "pod" && kindOf(use.Workload) != "job"
}

// Image is one that a pod needs to start.
type Image struct {
	Ref    string
	Policy v1.PullPolicy
	// container has it as its own; empty: it is a volume.
	container string
}

// Always says whether the registry is asked at each start.
func (i Image) Always() bool { return i.Policy == v1.PullAlways && i.hasRegistry() }

func (i Image) hasRegistry() bool {
	names := runtime.Names(i.Ref)
	return i.Policy != v1.PullNever && len(names) > 0 && !strings.HasPrefix(names[len(names)-1], "localhost/")
}

// Images are those of a pod's init containers, containers and volumes. Ephemeral containers do not move with it.
func Images(pod *v1.Pod) (out []Image) {
	mounted := map[string]bool{}
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		if c.Image != carried.SocketImage { // each peer makes its own
			out = append(out, Image{c.Image, c.ImagePullPolicy, c.Name})
		}
		for _, mount := range c.VolumeMounts {
			mounted[mount.Name] = true
		}
	}
	for i := range pod.Spec.Volumes {
		if v := &pod.Spec.Volumes[i]; v.Image != nil && v.Image.Reference != "" && mounted[v.Name] {
			out = append(out, Image{Ref: v.Image.Reference, Policy: v.Image.PullPolicy})
		}
	}
	return out
}

// Secrets are the names of a pod's imagePullSecrets.
func Secrets(pod *v1.Pod) (out []string) {
	for _, secret := range pod.Spec.ImagePullSecrets {
		out = append(out, secret.Name)
	}
	return out
}

// tied says whether a pod is for one machine: it is a DaemonSet's, or was made with a nodeName. The scheduler's binding
// leaves no managed field.
func tied(pod *v1.Pod) bool {
	if owner := metav1.GetControllerOf(pod); owner != nil && owner.Kind == "DaemonSet" {
		return true
	}
	return slices.ContainsFunc(pod.ManagedFields, func(m metav1.ManagedFieldsEntry) bool {
		return m.FieldsV1 != nil && bytes.Contains(m.FieldsV1.GetRawBytes(), []byte(`"f:nodeName"`))
	})
}

// started is the run of one of a pod's images, and what tells it from other runs; empty if it has not run.
func started(pod *v1.Pod, image Image) (run images.Run, id string) {
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if image.container != s.Name && (image.container != "" || !mounts(pod, s.Name, image.Ref)) {
			continue
		}
		switch {
		case s.ImageID == "":
			continue
		case s.State.Running != nil:
			run.At = s.State.Running.StartedAt.Time
		case s.State.Terminated != nil:
			run.At = s.State.Terminated.StartedAt.Time
		case s.LastTerminationState.Terminated != nil && s.State.Waiting != nil && s.State.Waiting.Reason == "CrashLoopBackOff":
			run.At = s.LastTerminationState.Terminated.StartedAt.Time
		default:
			continue
		}
		if run.Image = s.ImageID; image.container == "" {
			run.Image = images.MountedBy(string(pod.UID))
		}
		return run, s.ContainerID + " " + image.Ref
	}
	return run, ""
}

// mounts says whether a container has a volume of that image.
func mounts(pod *v1.Pod, container, ref string) bool {
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, mount := range c.VolumeMounts {
			if c.Name == container && slices.ContainsFunc(pod.Spec.Volumes, func(v v1.Volume) bool {
				return v.Name == mount.Name && v.Image != nil && v.Image.Reference == ref
			}) {
				return true
			}
		}
	}
	return false
}
