// Package deviceclaims names the ResourceClaims of a pod. Package inventory below it knows where they could be
// allocated; it is apart because it links CEL, which the carried programs are to do without.
package deviceclaims

import (
	"errors"
	"slices"

	v1 "k8s.io/api/core/v1"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
)

// ErrNoDevice reads after the name of a node that could not satisfy a pod's claims even if all its devices were free.
var ErrNoDevice = errors.New("has no device for its ResourceClaims")

// Any tells whether a pod has claims, also one that the scheduler has made for its extended resources.
func Any(pod *v1.Pod) bool {
	return len(pod.Spec.ResourceClaims) > 0 || pod.Status.ExtendedResourceClaimStatus != nil
}

// Backs tells whether a pod gets an extended resource through a claim, and not from what its Node advertises.
func Backs(pod *v1.Pod, resource v1.ResourceName) bool {
	s := pod.Status.ExtendedResourceClaimStatus
	return s != nil && slices.ContainsFunc(s.RequestMappings, func(m v1.ContainerExtendedResourceRequest) bool {
		return m.ResourceName == string(resource)
	})
}

// Ref is a claim in the pod's namespace.
type Ref struct {
	Name  string
	Owned bool // it was made for this pod
	// Requests are those that each container uses, by its name. The request "" stands for all.
	Requests map[string][]string
}

// Of returns the claims of a pod. An error says that one has not been made from its template yet.
func Of(pod *v1.Pod) (all []Ref, _ error) {
	for _, own := range pod.Spec.ResourceClaims {
		name, owned, err := resourceclaim.Name(pod, &own)
		if err != nil {
			return nil, err
		}
		if name == nil { // the pod's status says that it needs none
			continue
		}
		ref := Ref{*name, owned, map[string][]string{}}
		for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
			for _, used := range c.Resources.Claims {
				if used.Name == own.Name {
					ref.Requests[c.Name] = append(ref.Requests[c.Name], used.Request)
				}
			}
		}
		all = append(all, ref)
	}
	if s := pod.Status.ExtendedResourceClaimStatus; s != nil {
		ref := Ref{s.ResourceClaimName, true, map[string][]string{}}
		for _, m := range s.RequestMappings {
			ref.Requests[m.ContainerName] = append(ref.Requests[m.ContainerName], m.RequestName)
		}
		all = append(all, ref)
	}
	return all, nil
}
