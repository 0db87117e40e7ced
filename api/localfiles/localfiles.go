// Package localfiles finds the files that a pod would lose by moving to another peer: those of its emptyDir and
// ephemeral volumes, and those that a Compose container has written outside its volumes. Rebalancing and the node
// agent leave such a pod where it is.
package localfiles

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// Route of a node agent, followed by a pod's namespace and name, answers the question of [Written] as a JSON string.
const Route = "/written"

// askTimeout bounds the wait for an agent. Its search ends at the first file.
const askTimeout = 5 * time.Second

// Volume returns the name of a volume that is deleted with the pod, or "". The memory volumes of a Compose service do
// not count: they stand for Docker's tmpfs, /dev/shm and socket.
func Volume(pod *v1.Pod) string {
	for _, v := range pod.Spec.Volumes {
		if v.Ephemeral != nil || v.EmptyDir != nil && (v.EmptyDir.Medium != v1.StorageMediumMemory || !InLayers(pod)) {
			return v.Name
		}
	}
	return ""
}

// InLayers reports whether the writable layer of one of the pod's containers is the user's data, as under Docker.
// Kubernetes resets the layer of other containers at each restart.
func InLayers(pod *v1.Pod) bool {
	options, _ := podoptions.Of(pod.Annotations) // a pod with invalid options does not run
	return slices.ContainsFunc(pod.Spec.Containers, func(c v1.Container) bool { return options.Container(c.Name).Docker })
}

// Written asks the pod's peer for the path of a file in such a layer. It returns "" if there is no file. The client
// needs the right to get nodes/proxy.
func Written(ctx context.Context, client kubernetes.Interface, pod *v1.Pod) (path string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answer, err := client.CoreV1().RESTClient().Get().Resource("nodes").Name(pod.Spec.NodeName).SubResource("proxy").
		Suffix(Route, pod.Namespace, pod.Name).DoRaw(ctx)
	if err == nil {
		err = json.Unmarshal(answer, &path)
	}
	if err != nil {
		return "", fmt.Errorf("could not ask %s for the pod's files: %w", pod.Spec.NodeName, err)
	}
	return path, nil
}
