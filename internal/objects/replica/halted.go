package replica

import (
	"slices"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/podoptions"
)

// HaltedDomain ends the domain of each [HaltedLabel].
const HaltedDomain = ".halted.rookery.io/"

// HaltedLabel of a workload says that a user has stopped or paused a container of a replica. Its value is
// that [podoptions.Verb]. It is no annotation, because `rollout undo` would bring an old one back.
func HaltedLabel(container string, number int) string {
	return container + HaltedDomain + strconv.Itoa(number)
}

// Halted returns the number of the replica for each [HaltedLabel] of a workload.
func Halted(workload metav1.Object) map[string]int {
	all := map[string]int{}
	for label := range workload.GetLabels() {
		if _, number, found := strings.Cut(label, HaltedDomain); found {
			all[label], _ = strconv.Atoi(number) // 0 is no replica's
		}
	}
	return all
}

// FirstAnnotation of a Deployment names the volumes of its template that only replica 1 gets, separated by spaces. The
// others have an emptyDir in their place, and their number behind a host name that is the Deployment's name.
const FirstAnnotation = "rookery.io/first-replica"

// Become makes a new pod of a workload the replica with this number.
func Become(pod *v1.Pod, workload metav1.Object, number int) {
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, NumberAnnotation, strconv.Itoa(number))
	for _, c := range pod.Spec.Containers {
		if verb := podoptions.Verb(workload.GetLabels()[HaltedLabel(c.Name, number)]); verb.Halts() {
			pod.Annotations[podoptions.OrderPrefix+c.Name] = podoptions.Order{ID: "inherited", Verb: verb}.String()
		}
	}
	volumes, differs := workload.GetAnnotations()[FirstAnnotation]
	if !differs || number == 1 {
		return
	}
	if name := pod.Spec.Hostname; name == workload.GetName() {
		pod.Spec.Hostname = name[:min(len(name), 50)] + "-" + strconv.Itoa(number)
	}
	for i, volume := range pod.Spec.Volumes {
		if slices.Contains(strings.Fields(volumes), volume.Name) {
			pod.Spec.Volumes[i].VolumeSource = v1.VolumeSource{EmptyDir: &v1.EmptyDirVolumeSource{}}
		}
	}
}
