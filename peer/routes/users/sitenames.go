package users

import (
	"fmt"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/sharing"
	"github.com/rundigitalplatform/rookery/api/sharing/sitenames"
)

// lostSiteNames returns a warning of the Ingresses that lose the site's own names once their namespace has a user, or "".
func (a asked) lostSiteNames(namespace string) (string, error) {
	holder, err := a.api.Informers().Core().V1().Namespaces().Lister().Get(sitenames.Holder)
	if namespace == sitenames.Holder || err == nil && sharing.Allows(holder.Annotations, namespace) {
		return "", nil
	}
	names, err := a.site.Names()
	if err != nil {
		return "", fmt.Errorf("read the site's own host names: %w", err)
	}
	ingresses, err := a.client.NetworkingV1().Ingresses(namespace).List(a.Context(), metav1.ListOptions{})
	if err != nil {
		return "", fmt.Errorf("list the Ingresses of namespace %s: %w", namespace, err)
	}
	matches := func(r networkingv1.IngressRule) bool {
		return r.Host == "" || len(sitenames.Matched(names, r.Host, false)) > 0
	}
	var losing []string
	for _, ing := range ingresses.Items {
		if len(ing.Spec.Rules) == 0 || slices.ContainsFunc(ing.Spec.Rules, matches) {
			losing = append(losing, ing.Name)
		}
	}
	if len(losing) == 0 {
		return "", nil
	}
	return fmt.Sprintf("The site's own names and addresses belong to its administrators, so these Ingresses of namespace %s "+
		"do not answer there: %s. Give them other hosts or another namespace; or %s.",
		namespace, strings.Join(losing, ", "), sharing.Cure(sitenames.Holder, namespace)), nil
}
