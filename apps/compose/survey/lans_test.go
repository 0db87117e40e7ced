package survey

import (
	"maps"
	"slices"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

func TestAConfinedNamespaceHoldsNoAddressOnTheLAN(t *testing.T) {
	var objects []runtime.Object
	for name, level := range map[string]string{"admin": "", "trusted": "privileged", "wiki": "baseline", "blog": "restricted"} {
		d := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: name, Name: "dns"}}
		d.Spec.Template.Annotations = map[string]string{
			podoptions.Annotation: `{"lans": [{"interface": "eth0", "addresses": ["192.168.1.53/24"]}]}`,
		}
		objects = append(objects, d,
			&v1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{podoptions.EnforceLabel: level}}})
	}
	var s Survey
	err := s.readLANs(t.Context(), fake.NewClientset(objects...))
	if got := slices.Sorted(maps.Keys(s.Site.LANs)); err != nil || !slices.Equal(got, []string{"admin/dns", "trusted/dns"}) {
		t.Errorf("%v hold the address: %v", got, err)
	}
}
