// Package containernames returns the names that Docker would give the containers of a Compose project's workloads.
// Package apps/compose/deploy uses them to refuse a name that is in use, and admin/status to report duplicate names.
package containernames

import (
	"encoding/json"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Annotation of a workload describes its services, in JSON.
const Annotation = "compose.rookery.io/services"

// maxNames bounds the names that are read of one workload, whose annotation any user of its namespace can write.
const maxNames = 1000

// Container is a replica of a service, whether it runs or not.
type Container struct {
	Name                        string
	Namespace, Project, Service string
	// Kind and Workload name the object that runs it. The kind is Pod for a container of `compose run`.
	Kind, Workload string
}

// Name is that of the replica with this index, which counts from 1. given is the service's container_name, if any.
func Name(project, service, given string, index int) string {
	if given != "" && index == 1 {
		return given
	}
	return fmt.Sprintf("%s-%s-%d", project, service, index)
}

// Replicas is the number that a workload has when it is started; 0 without a readable [Annotation].
func Replicas(workload metav1.Object) int32 {
	var described struct{ Replicas int32 }
	if json.Unmarshal([]byte(workload.GetAnnotations()[Annotation]), &described) != nil {
		return 0
	}
	return described.Replicas
}

// Of returns the containers of a workload. One without a readable [Annotation] has none.
func Of(project, kind string, workload metav1.Object) (all []Container) {
	var described struct {
		Services []struct{ Service, ContainerName string }
		Replicas int
	}
	if json.Unmarshal([]byte(workload.GetAnnotations()[Annotation]), &described) != nil {
		return nil
	}
	if kind == "DaemonSet" { // its description has no number
		described.Replicas = max(described.Replicas, 1)
	}
	for _, s := range described.Services {
		for i := range min(described.Replicas, maxNames-len(all)) {
			all = append(all, Container{
				Name: Name(project, s.Service, s.ContainerName, i+1), Namespace: workload.GetNamespace(), Project: project,
				Service: s.Service, Kind: kind, Workload: workload.GetName(),
			})
		}
	}
	return all
}
