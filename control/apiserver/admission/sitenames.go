package admission

import (
	"context"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/kubernetes/pkg/apis/networking"

	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/api/sharing"
	"github.com/rundigitalplatform/rookery/api/sharing/sitenames"
)

const gatewayGroup = "gateway.networking.k8s.io"

// validateSiteNames refuses a user's Ingress, Gateway or route that adds one of the site's own names, or a wildcard
// over one. It warns of what is stored and not served: a rule without a host, and an administrator's claim in a
// namespace whose users could redirect it.
func (c Config) validateSiteNames(ctx context.Context, a admission.Attributes) error {
	claim, err := c.addedSiteName(a)
	if err != nil || claim == nil {
		return err
	}
	holder, err := c.Client.CoreV1().Namespaces().Get(ctx, sitenames.Holder, metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("read namespace %s to see whom it shares with: %w", sitenames.Holder, err)
	}
	if a.GetNamespace() == sitenames.Holder || err == nil && sharing.Allows(holder.Annotations, a.GetNamespace()) {
		return nil
	}
	if claim.Host != "" && !c.mayWriteForSite(ctx, a) {
		return admission.NewForbidden(a, claim)
	}
	delegated, err := confinement.AskDelegated(ctx, c.Client, a.GetNamespace())
	if delegated {
		warning.AddWarning(ctx, "", claim.Error())
	}
	return err
}

// addedSiteName returns the first of the site's names that a write adds, or else that it adds a rule without a host.
// It is nil if the write does neither.
func (c Config) addedSiteName(a admission.Attributes) (*sitenames.Error, error) {
	had := namedHosts(a.GetOldObject())
	added := slices.DeleteFunc(namedHosts(a.GetObject()), func(host string) bool { return slices.Contains(had, host) })
	if len(added) == 0 || c.Site.Names == nil {
		return nil, nil
	}
	names, err := c.Site.Names()
	if err != nil {
		return nil, fmt.Errorf("read the site's own host names: %w", err)
	}
	for _, host := range added {
		if matched := sitenames.Matched(names, strings.ToLower(host), a.GetResource().Group == gatewayGroup); len(matched) > 0 {
			return &sitenames.Error{Namespace: a.GetNamespace(), Host: strings.ToLower(host), Name: matched[0]}, nil
		}
	}
	if slices.Contains(added, "") {
		return &sitenames.Error{Namespace: a.GetNamespace()}, nil
	}
	return nil, nil
}

// mayWriteForSite tells whether who writes could create the same object in the site's own namespace, as an
// administrator or a controller of the whole cluster can. An error is a no.
func (c Config) mayWriteForSite(ctx context.Context, a admission.Attributes) bool {
	decision, _, _ := c.Authorizer.Authorize(ctx, authorizer.AttributesRecord{
		User: a.GetUserInfo(), Verb: "create", Namespace: sitenames.Holder, ResourceRequest: true,
		APIGroup: a.GetResource().Group, APIVersion: a.GetResource().Version, Resource: a.GetResource().Resource,
	})
	return decision == authorizer.DecisionAllow
}

// namedHosts are the hosts of an Ingress, with "" for a rule without one, or the host names of a Gateway, a ListenerSet
// or a route. Other objects have none.
func namedHosts(obj runtime.Object) (hosts []string) {
	switch o := obj.(type) {
	case *networking.Ingress:
		if hosts = hostsOf(o); len(hosts) == 0 && o != nil && o.Spec.DefaultBackend != nil {
			hosts = []string{""}
		}
		if o != nil {
			for _, t := range o.Spec.TLS {
				hosts = append(hosts, t.Hosts...)
			}
		}
	case *unstructured.Unstructured:
		if o.GroupVersionKind().Group != gatewayGroup {
			return nil
		}
		hosts, _, _ = unstructured.NestedStringSlice(o.Object, "spec", "hostnames") // the schema has checked the types
		listeners, _, _ := unstructured.NestedSlice(o.Object, "spec", "listeners")
		for _, listener := range listeners {
			fields, _ := listener.(map[string]any)
			if host, _ := fields["hostname"].(string); host != "" {
				hosts = append(hosts, host)
			}
		}
	}
	return hosts
}
