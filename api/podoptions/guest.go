package podoptions

import (
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
)

// NetworkOf returns the [Sandbox.NetworkOf] of a pod; nil: it is no guest. It costs little for any other pod.
func NetworkOf(annotations map[string]string) map[string]string {
	if !strings.Contains(annotations[Annotation], `"networkOf"`) {
		return nil
	}
	options, _ := Of(annotations) // no pod with invalid ones runs
	return options.NetworkOf
}

// IsGuest tells whether a pod has the network namespace and the addresses of another.
func IsGuest(pod *v1.Pod) bool { return len(NetworkOf(pod.Annotations)) > 0 }

// HasOwnAddress tells whether the addresses in a pod's status are neither its machine's nor another pod's.
func HasOwnAddress(pod *v1.Pod) bool { return !pod.Spec.HostNetwork && !IsGuest(pod) }

// Joins tells whether a pod is a guest that may join the network of another.
func Joins(guest, owner *v1.Pod) bool {
	if guest.Namespace != owner.Namespace {
		return false
	}
	selector := NetworkOf(guest.Annotations)
	return len(selector) > 0 && labels.SelectorFromValidatedSet(selector).Matches(labels.Set(owner.Labels)) && HasOwnAddress(owner)
}

func (s Sandbox) validateGuest(path *field.Path, pod *v1.PodSpec) field.ErrorList {
	if len(s.NetworkOf) == 0 {
		return nil
	}
	ofNetwork := func(name string) bool { return strings.HasPrefix(name, "net") }
	publishes := func(c v1.Container) bool {
		return slices.ContainsFunc(c.Ports, func(p v1.ContainerPort) bool { return p.HostPort != 0 })
	}
	sysctls := sorted(s.Sysctls)
	for _, one := range ptr.Deref(pod.SecurityContext, v1.PodSecurityContext{}).Sysctls {
		sysctls = append(sysctls, one.Name)
	}
	conflicts := chosen(map[string]bool{
		"hostNetwork": pod.HostNetwork, "hostUsers: false": !ptr.Deref(pod.HostUsers, true), "runtimeClassName": pod.RuntimeClassName != nil,
		"a hostPort":       slices.ContainsFunc(slices.Concat(pod.InitContainers, pod.Containers), publishes),
		"a network sysctl": slices.ContainsFunc(sysctls, ofNetwork),
	})
	f := faults{path: path, list: metav1validation.ValidateLabels(s.NetworkOf, path.Child("networkOf"))}
	f.require(len(conflicts) == 0, "networkOf", s.NetworkOf, "cannot be set with "+strings.Join(conflicts, ", "))
	return f.list
}
