package admission

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizerfactory"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/kubernetes/pkg/apis/networking"

	"github.com/rundigitalplatform/rookery/api/sharing"
)

func TestTheSitesNamesAreAdministrators(t *testing.T) {
	hers := metav1.ObjectMeta{Namespace: "hers", Name: "edit"}
	plugin := newHolders(Config{
		Authorizer: authorizerfactory.NewPrivilegedGroups("admin"),
		Site:       Site{Names: func() ([]string, error) { return []string{"console.home.arpa", "home.arpa"}, nil }},
		Client: fake.NewClientset(
			&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "kube-system", Annotations: map[string]string{sharing.Annotation: "edge"}}},
			&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "hers"}},
			&rbacv1.Role{ObjectMeta: hers, Rules: []rbacv1.PolicyRule{{Verbs: []string{"*"}, APIGroups: []string{"*"}, Resources: []string{"ingresses"}}}},
			&rbacv1.RoleBinding{ObjectMeta: hers, RoleRef: rbacv1.RoleRef{Kind: "Role", Name: "edit"}, Subjects: []rbacv1.Subject{{Kind: "User", Name: "u"}}},
		),
	})
	object := func(text string) (runtime.Object, string) {
		kind, host, _ := strings.Cut(text, " ")
		ing, spec := &networking.Ingress{}, map[string]any{"hostnames": []any{host}}
		switch kind {
		case "":
			return nil, ""
		case "rule":
			ing.Spec.Rules = []networking.IngressRule{{Host: host}}
		case "tls":
			ing.Spec.TLS = []networking.IngressTLS{{Hosts: []string{host}}}
		case "default":
			ing.Spec.DefaultBackend = &networking.IngressBackend{}
		case "Gateway":
			spec = map[string]any{"listeners": []any{map[string]any{"hostname": host}}}
			fallthrough
		default:
			return &unstructured.Unstructured{Object: map[string]any{"apiVersion": gatewayGroup + "/v1", "kind": kind, "spec": spec}}, gatewayGroup
		}
		return ing, networking.GroupName
	}
	for _, tt := range []struct{ group, namespace, object, was, want string }{
		{"", "hers", "rule console.home.arpa", "", "refused"},
		{"", "hers", "rule home.arpa", "rule wiki.home.arpa", "refused"},
		{"", "hers", "rule *.home.arpa", "", "refused"},
		{"", "hers", "tls *.home.arpa", "", "refused"},
		{"", "hers", "HTTPRoute console.home.arpa", "", "refused"},
		{"", "hers", "TLSRoute *.arpa", "", "refused"},
		{"", "hers", "Gateway console.home.arpa", "", "refused"},
		{"", "hers", "rule wiki.home.arpa", "", ""},
		{"", "hers", "rule *.hers.home.arpa", "", ""},
		{"", "hers", "rule console.home.arpa", "rule console.home.arpa", ""}, // she can still edit and delete it
		{"", "hers", "rule", "", "warned"},
		{"", "hers", "default", "", "warned"},
		{"", "edge", "rule console.home.arpa", "", ""},
		{"admin", "other", "rule console.home.arpa", "", ""},
		{"admin", "other", "default", "", ""},
		{"admin", "hers", "rule console.home.arpa", "", "warned"},
	} {
		obj, group := object(tt.object)
		old, _ := object(tt.was)
		a := admission.NewAttributesRecord(obj, old, schema.GroupVersionKind{}, tt.namespace, "x", schema.GroupVersionResource{Group: group}, "",
			admission.Create, nil, false, &user.DefaultInfo{Name: "u", Groups: []string{tt.group}})
		var said warned
		got, err := "", plugin.Validate(warning.WithWarningRecorder(t.Context(), &said), a, nil)
		if err != nil {
			got, said = "refused", append(said, err.Error())
		} else if len(said) > 0 {
			got = "warned"
		}
		if got != tt.want || got != "" && !strings.Contains(said[0], "annotate namespace kube-system") {
			t.Errorf("%+v: %s: %q", tt, got, said)
		}
	}
}
