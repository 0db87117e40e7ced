package admission

import (
	"fmt"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/kubernetes/pkg/api/legacyscheme"
	_ "k8s.io/kubernetes/pkg/apis/apps/install"
	"k8s.io/kubernetes/pkg/apis/core"
	_ "k8s.io/kubernetes/pkg/apis/core/install"
)

func TestMergeWarnings(t *testing.T) {
	const (
		service    = "apiVersion: v1\nkind: Service\nspec: {ports: [%s]}"
		deployment = "apiVersion: apps/v1\nkind: Deployment\nspec: {template: {spec: {containers: [{ports: [%s]}]}}}"
		tcp, udp   = "{port: 53, containerPort: 53},", "{port: 53, containerPort: 53, protocol: UDP},"
		apply      = "kubectl-client-side-apply"
	)
	for _, kind := range []string{service, deployment} {
		decode := func(ports string) runtime.Object {
			obj, err := runtime.Decode(legacyscheme.Codecs.UniversalDecoder(), fmt.Appendf(nil, kind, ports))
			if err != nil {
				t.Fatal(err)
			}
			return obj
		}
		for _, c := range []struct{ manager, old, manifest, merged, want string }{
			{apply, tcp, tcp + udp, udp, "is now [UDP"},
			{apply, tcp + udp, tcp, "", "is now []"},
			{apply, tcp + udp, tcp, tcp + udp, "--server-side"},
			{apply, tcp + udp, tcp + udp, udp + tcp, ""},
			{apply, tcp, tcp, udp, ""}, // by a webhook
			{"kubectl-edit", tcp + udp, tcp + udp, udp, ""},
		} {
			merged, manifest := decode(c.merged), fmt.Sprintf(kind, c.manifest)
			merged.(metav1.Object).SetAnnotations(map[string]string{core.LastAppliedConfigAnnotation: manifest})
			a := admission.NewAttributesRecord(merged, decode(c.old), schema.GroupVersionKind{}, "", "a",
				schema.GroupVersionResource{}, "", admission.Update, &metav1.UpdateOptions{FieldManager: c.manager}, false, nil)
			var said warned
			err := mergeWarnings{}.Validate(warning.WithWarningRecorder(t.Context(), &said), a, nil)
			if got := strings.Join(said, "\n"); err != nil || (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("%T %+v: warned %q, %v", merged, c, got, err)
			}
		}
	}
}
