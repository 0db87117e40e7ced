package replica

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

const (
	// FirstAnnotation of a Deployment names the volumes of its template that only replica 1 gets, separated by spaces. The
	// others have an emptyDir in their place, and their number behind a host name that is the Deployment's name.
	FirstAnnotation = "rookery.io/first-replica"
	// InitAnnotation of a Deployment names the init containers that only replica 1 runs, separated by spaces. The others
	// wait until a replica has started, and have the annotation too.
	InitAnnotation = "rookery.io/first-replica-init"
	// RenewedPrefix and a number are a label of a Deployment. A new value gives the next replica with that number new IDs.
	RenewedPrefix = "renewed.rookery.io/"
)

// Renewal returns what a workload adds to the lineage of a replica: see [RenewedPrefix].
func Renewal(workload metav1.Object, number int) string {
	return workload.GetLabels()[RenewedPrefix+strconv.Itoa(number)]
}

// Become makes a new pod of a workload the replica with this number. [MountClaims] completes it.
func Become(pod *v1.Pod, workload metav1.Object, number int) error {
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, NumberAnnotation, strconv.Itoa(number))
	if renewal := Renewal(workload, number); renewal != "" {
		pod.Annotations[LineageAnnotation] = string(ownerOf(pod)) + renewal
	}
	for _, c := range pod.Spec.Containers {
		if verb := Wanted(workload, c.Name, number); verb.Halts() {
			pod.Annotations[podoptions.OrderPrefix+c.Name] = podoptions.Order{ID: "inherited", Verb: verb}.String()
		}
	}
	if number == 1 {
		return nil
	}
	if volumes, differs := workload.GetAnnotations()[FirstAnnotation]; differs && !isSingle(workload) {
		if name := pod.Spec.Hostname; name == workload.GetName() {
			pod.Spec.Hostname = name[:min(len(name), 50)] + "-" + strconv.Itoa(number)
		}
		for i, volume := range pod.Spec.Volumes {
			if slices.Contains(strings.Fields(volumes), volume.Name) {
				pod.Spec.Volumes[i].VolumeSource = v1.VolumeSource{EmptyDir: &v1.EmptyDirVolumeSource{}}
			}
		}
	}
	return leaveOutInit(pod, strings.Fields(workload.GetAnnotations()[InitAnnotation]))
}

// isSingle reports whether a workload is a Deployment with one replica. That replica gets the template's volumes,
// whatever its number is.
func isSingle(workload metav1.Object) bool {
	d, is := workload.(*appsv1.Deployment)
	return is && d.Spec.Replicas != nil && *d.Spec.Replicas <= 1
}

// leaveOutInit takes these init containers from a pod, with their options.
func leaveOutInit(pod *v1.Pod, names []string) error {
	if len(names) == 0 {
		return nil
	}
	options, err := podoptions.Of(pod.Annotations)
	if err != nil {
		return fmt.Errorf("leave out the init containers of replica 1: %w", err)
	}
	pod.Spec.InitContainers = slices.DeleteFunc(pod.Spec.InitContainers, func(c v1.Container) bool {
		goes := slices.Contains(names, c.Name)
		if goes {
			pod.Annotations[InitAnnotation] = strings.Join(names, " ")
			delete(options.Containers, c.Name)
			for _, volume := range pod.Spec.Volumes {
				delete(options.Volume(volume.Name).FromImage, c.Name)
			}
		}
		return goes
	})
	text, _ := json.Marshal(options) // they were just decoded
	pod.Annotations[podoptions.Annotation] = string(text)
	return nil
}

// FollowsFirst tells whether a pod relies on replica 1 for an init container.
func FollowsFirst(pod *v1.Pod) bool { return pod.Annotations[InitAnnotation] != "" }

// Succeed makes a new pod the replica that an old one of the same template is, if that has a number.
func Succeed(next, old *v1.Pod) {
	if Number(old) == 0 {
		return
	}
	for _, name := range []string{NumberAnnotation, LineageAnnotation, InitAnnotation, podoptions.Annotation} {
		if value, has := old.Annotations[name]; has {
			metav1.SetMetaDataAnnotation(&next.ObjectMeta, name, value)
		}
	}
	next.Spec.Hostname = old.Spec.Hostname
	next.Spec.InitContainers = slices.DeleteFunc(next.Spec.InitContainers, func(c v1.Container) bool {
		return !slices.ContainsFunc(old.Spec.InitContainers, func(had v1.Container) bool { return had.Name == c.Name })
	})
	for _, had := range old.Spec.Volumes {
		if i := indexOf(next, had.Name); i >= 0 && (had.EmptyDir != nil || had.PersistentVolumeClaim != nil) {
			next.Spec.Volumes[i] = *had.DeepCopy()
		}
	}
}

func indexOf(pod *v1.Pod, volume string) int {
	return slices.IndexFunc(pod.Spec.Volumes, func(v v1.Volume) bool { return v.Name == volume })
}
