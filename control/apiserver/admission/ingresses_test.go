package admission

import (
	"context"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/kubernetes/pkg/apis/networking"
)

type warned []string

func (w *warned) AddWarning(_, text string) { *w = append(*w, text) }

// Who applies an Ingress that nobody will serve hears it there and then.
func TestIngressWarnings(t *testing.T) {
	f := informers.NewSharedInformerFactory(fake.NewClientset(), 0)
	if err := f.Networking().V1().IngressClasses().Informer().GetIndexer().Add(&networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: "rookery"}}); err != nil {
		t.Fatal(err)
	}
	p := &ingressWarnings{Handler: admission.NewHandler(admission.Create), problems: func(_ string, annotations map[string]string) []string {
		if _, ok := annotations["asks"]; ok {
			return []string{"all requests are refused"}
		}
		return nil
	}}
	p.SetExternalKubeInformerFactory(f)
	if err := p.ValidateInitialization(); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ class, annotation, want string }{
		{"", "", ""},
		{"rookery", "", ""},
		{"nginx", "", `there is no IngressClass "nginx"`},
		{"", "kubernetes.io/ingress.class", `there is no IngressClass "x"`},
		{"rookery", "asks", "all requests are refused"},
	} {
		ing := &networking.Ingress{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{tt.annotation: "x"}}}
		if tt.class != "" {
			ing.Spec.IngressClassName = &tt.class
		}
		var said warned
		a := admission.NewAttributesRecord(ing, nil, networking.Kind("Ingress").WithVersion("v1"), "shop", "web", networking.Resource("ingresses").WithVersion("v1"), "", admission.Create, nil, false, nil)
		if err := p.Validate(warning.WithWarningRecorder(context.Background(), &said), a, nil); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(said, "\n"); (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("class %q, annotation %q: warned %q, want %q", tt.class, tt.annotation, got, tt.want)
		}
	}
}
