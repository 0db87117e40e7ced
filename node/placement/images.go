package placement

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/pkg/util/parsers"
)

// Fit ranks a node as a place for the images of a pod. Less is better.
type Fit int

// The ranks of [ImageFit].
const (
	FitsNow   Fit = iota
	FitsLater     // only a cordon or the taints of its conditions keep the pod off
	FitsNever
)

// ImageFit says when the pod could run on the node, by [Suits], and so need its images there.
func ImageFit(pod *corev1.Pod, node *corev1.Node) Fit {
	if Suits(pod, node) == nil {
		return FitsNow
	}
	steady := *node
	steady.Spec.Unschedulable = false
	steady.Spec.Taints = slices.DeleteFunc(slices.Clone(node.Spec.Taints), func(t corev1.Taint) bool {
		return strings.HasPrefix(t.Key, "node.kubernetes.io/") || strings.HasPrefix(t.Key, "node.cloudprovider.kubernetes.io/")
	})
	if Suits(pod, &steady) == nil {
		return FitsLater
	}
	return FitsNever
}

// HasImage tells whether a node's status lists an image. A short name is Docker Hub's, or that of a local image.
func HasImage(node *corev1.Node, image string) bool {
	repository, tag, digest, err := parsers.ParseImageName(image)
	if err != nil {
		return false
	}
	version := ":" + tag
	if digest != "" {
		version = "@" + digest
	}
	short := strings.TrimPrefix(strings.TrimPrefix(repository, "docker.io/"), "library/")
	names := []string{repository + version}
	if !strings.HasPrefix(image, "docker.io/") {
		names = append(names, "localhost/"+short+version)
	}
	return slices.ContainsFunc(node.Status.Images, func(i corev1.ContainerImage) bool {
		return slices.ContainsFunc(i.Names, func(name string) bool { return slices.Contains(names, name) })
	})
}
