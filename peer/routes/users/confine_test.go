package users

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/peer/apitest"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
)

const timeZone = "hostPath: {path: /etc/localtime}"

// stoppedService is a Deployment as Compose makes it in a namespace without a level.
func stoppedService(t *testing.T, volume string) (d *appsv1.Deployment) {
	options := ""
	if volume == timeZone {
		options = `, "volumes": {"v": {"optional": true}}`
	}
	if err := yaml.UnmarshalStrict([]byte(`{metadata: {generateName: web-}, spec: {replicas: 0, selector: {matchLabels: {a: b}},
  template: {spec: {containers: [{name: web, image: web}], volumes: [{name: v, `+volume+`}]}, metadata: {generateName: web-,
    labels: {a: b}, annotations: {rookery.io/options: '{"containers": {"web": {"rawSockets": true}}`+options+`}'}}}}}`), &d); err != nil {
		t.Fatal(err)
	}
	return d
}

func TestAGrantConfinesAndStopsNoWorkload(t *testing.T) {
	api, client := apitest.Start(t)
	ctx, create, mux, upgrading := t.Context(), metav1.CreateOptions{}, http.NewServeMux(), false
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	Register(mux, caller.New(api), api, Site{
		Peers: func() []apiserver.ConsolePeer { return []apiserver.ConsolePeer{{OtherVersion: upgrading}} },
		Names: func() ([]string, error) { return []string{"console.org"}, nil },
	})
	must(nil, api.Users().Add(ctx, "bob", "three unrelated words"))
	must(nil, api.Users().Add(ctx, "ann", "three unrelated words"))
	root := request.WithUser(ctx, &user.DefaultInfo{Name: "root", Groups: []string{user.SystemPrivilegedGroup}})
	const edit, plain, path = "system:aggregate-to-edit", "emptyDir: {}", "hostPath: {path: /srv}"
	const share = "nfs: {server: nas.test, path: /media, readOnly: true}"
	for _, c := range []struct {
		namespace, volume, role, query string
		code                           int
		level, says                    string
	}{
		{"viewed", path, "view", "", 200, "", "{}"},
		{"plain", plain, edit, "", 200, "baseline", "now enforces"},
		{"console", plain, edit, "", 200, "baseline", "do not answer there: web."},
		{"machine", path, edit, "", 428, "", "needs hostPath"},
		{"clock", timeZone, edit, "", 200, "baseline", "now enforces"},
		{"accepted", path, edit, "?unconfined=true", 200, "privileged", "can become root"},
		{"owned", plain, "cluster-admin", "", 428, "", "may change"},
		{"upgrading", plain, edit, "", 428, "", "another version"},
		{"nas", share, edit, "", 200, "baseline", "now enforces"},
	} {
		d, w := stoppedService(t, c.volume), httptest.NewRecorder()
		must(client.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: c.namespace}}, create))
		account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "default"}}
		must(client.CoreV1().ServiceAccounts(c.namespace).Create(ctx, account, create))
		must(client.AppsV1().Deployments(c.namespace).Create(ctx, d, create))
		must(client.NetworkingV1().Ingresses(c.namespace).Create(ctx, &networkingv1.Ingress{
			ObjectMeta: metav1.ObjectMeta{Name: "web"},
			Spec:       networkingv1.IngressSpec{Rules: []networkingv1.IngressRule{{Host: c.namespace + ".org"}}},
		}, create))
		upgrading = c.namespace == "upgrading"
		mux.ServeHTTP(w, httptest.NewRequestWithContext(root, "POST", "/rookery/v1/users/bob/grant"+c.query,
			strings.NewReader(fmt.Sprintf(`{"name": %q, "namespace": %q}`, c.role, c.namespace))))
		bound, err := client.RbacV1().RoleBindings(c.namespace).List(ctx, metav1.ListOptions{})
		if err != nil || w.Code != c.code || !strings.Contains(w.Body.String(), c.says) ||
			strings.Contains(w.Body.String(), "Ingresses") != (c.namespace == "console") || (len(bound.Items) > 0) != (c.code == 200) {
			t.Fatalf("%+v: %d %s; bindings: %v (%v)", c, w.Code, w.Body, bound, err)
		}
		poll.Until(t, time.Minute, "the level of "+c.namespace, func() bool {
			ns, err := api.Informers().Core().V1().Namespaces().Lister().Get(c.namespace)
			return err == nil && ns.Labels[podoptions.EnforceLabel] == c.level
		})
		controller := kubernetes.NewForConfigOrDie(api.ClientConfig("system:serviceaccount:kube-system:replicaset-controller"))
		pod := &corev1.Pod{ObjectMeta: d.Spec.Template.ObjectMeta, Spec: d.Spec.Template.Spec}
		must(controller.CoreV1().Pods(c.namespace).Create(ctx, pod, create))
	}

	for query, want := range map[string]int{"": 428, "?unconfined=true": 200} { // in the whole cluster
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequestWithContext(root, "POST", "/rookery/v1/users/ann/grant"+query,
			strings.NewReader(fmt.Sprintf(`{"name": %q}`, edit))))
		if w.Code != want {
			t.Errorf("%s in the whole cluster%s: %d %s", edit, query, w.Code, w.Body)
		}
	}

	bob := kubernetes.NewForConfigOrDie(api.ClientConfig("local:bob")).AppsV1().Deployments("nas")
	poll.Until(t, time.Minute, "bob may use the share that the namespace has", func() bool {
		_, err := bob.Create(ctx, stoppedService(t, share), create)
		return err == nil
	})
	for _, volume := range []string{
		"nfs: {server: nas.test, path: /}", "nfs: {server: nas.test, path: /media}",
		"csi: {driver: smb.rookery.io, volumeAttributes: {source: //nas.test/all}}",
	} {
		if _, err := bob.Create(ctx, stoppedService(t, volume), create); !apierrors.IsForbidden(err) {
			t.Errorf("%s: %v", volume, err)
		}
		must(client.AppsV1().Deployments("nas").Create(ctx, stoppedService(t, volume), create))
	}
}
