package container

import (
	"encoding/json"
	"errors"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// DescriptionAnnotation of a workload has its [Description] as JSON.
	DescriptionAnnotation = "compose.rookery.io/services"
	// OneOffLabel marks the pod of a `compose run`.
	OneOffLabel = "compose.rookery.io/one-off"

	// maxContainers bounds those without a pod that a workload has, since any user of its namespace can write any number.
	maxContainers = 1000
)

// Description is what commands need to know of a workload without its Compose file.
type Description struct {
	Services []Member `json:"services"`
	// Replicas is the number that the workload has when it is started.
	Replicas int32 `json:"replicas"`
	// Hash is that of a Job's spec as it was planned. The spec cannot be changed, so no dry run can compare it.
	Hash string `json:"hash,omitempty"`
}

// Member is a Compose service in a workload.
type Member struct {
	Service string `json:"service"`
	// Container is its name in the pod.
	Container string `json:"container"`
	// ContainerName is the key container_name.
	ContainerName string                `json:"containerName,omitempty"`
	DependsOn     map[string]Dependency `json:"dependsOn,omitempty"`
	// ConfigHash changes with the service's keys. It is "" if an early release has brought it up.
	ConfigHash string `json:"configHash,omitempty"`
}

// Dependency is an entry of depends_on.
type Dependency struct {
	Condition string `json:"condition"`
	Optional  bool   `json:"optional,omitempty"`
	Restart   bool   `json:"restart,omitempty"`
}

// ErrUndescribed reports that a workload has no [DescriptionAnnotation].
var ErrUndescribed = errors.New("it has no description")

// DescriptionOf reads the description of a workload. With an error it returns the zero value.
func DescriptionOf(workload metav1.Object) (d Description, _ error) {
	text, found := workload.GetAnnotations()[DescriptionAnnotation]
	if !found {
		return d, ErrUndescribed
	}
	if err := json.Unmarshal([]byte(text), &d); err != nil {
		return Description{}, err
	}
	if len(d.Services) == 0 {
		return Description{}, errors.New("it names no service")
	}
	return d, nil
}

// Name returns the name of the service's container in the replica with a number, which counts from 1.
func (s Member) Name(project string, number int) string {
	if s.ContainerName != "" && number == 1 {
		return s.ContainerName
	}
	return fmt.Sprintf("%s-%s-%d", project, s.Service, number)
}

// Named is a container name that a workload has taken, whether the container runs or not.
type Named struct {
	Name                        string
	Namespace, Project, Service string
	// Kind and Workload name the object that runs it. The kind is Pod for a container of `compose run`.
	Kind, Workload string
}

// NamesOf returns the names that a workload has taken. It needs only the metadata. A workload without a readable
// description has taken none.
func NamesOf(project, kind string, workload metav1.Object) (all []Named) {
	d, err := DescriptionOf(workload)
	if err != nil {
		return nil
	}
	if kind == kindDaemonSet { // its description has no number
		d.Replicas = max(d.Replicas, 1)
	}
	for _, s := range d.Services {
		for i := range min(int(d.Replicas), maxContainers-len(all)) {
			all = append(all, Named{
				Name: s.Name(project, i+1), Namespace: workload.GetNamespace(), Project: project,
				Service: s.Service, Kind: kind, Workload: workload.GetName(),
			})
		}
	}
	return all
}
