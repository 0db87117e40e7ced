package apiserver

import (
	_ "k8s.io/kubernetes/pkg/apis/resource/install"
	class "k8s.io/kubernetes/pkg/registry/resource/deviceclass/storage"
	taintrule "k8s.io/kubernetes/pkg/registry/resource/devicetaintrule/storage"
	claim "k8s.io/kubernetes/pkg/registry/resource/resourceclaim/storage"
	template "k8s.io/kubernetes/pkg/registry/resource/resourceclaimtemplate/storage"
	slice "k8s.io/kubernetes/pkg/registry/resource/resourceslice/storage"
)

// dynamicResources builds the group of dynamic resource allocation. The registries themselves check which namespace may
// have admin access to devices, and who may write which part of a claim's status.
func (b *builder) dynamicResources() group {
	namespaces := b.client.CoreV1().Namespaces()
	claims, status, err := claim.NewREST(b.options, namespaces, b.authz)
	b.note(err)
	templates, err := template.NewREST(b.options, namespaces)
	b.note(err)
	all := resources{
		"deviceclasses": one(b, class.NewREST), "resourceslices": one(b, slice.NewREST),
		"resourceclaims": claims, "resourceclaims/status": status, "resourceclaimtemplates": templates,
	}
	withStatus(b, all, "devicetaintrules", taintrule.NewRESTv1)
	return group{"resource.k8s.io", v1(all)}
}
