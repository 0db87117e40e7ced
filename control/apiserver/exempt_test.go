package apiserver_test

import (
	"strings"
	"testing"
	"time"

	registration "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"
	clientrest "k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/raftstore"
)

func TestOnlyFailoverPassesWebhooks(t *testing.T) {
	t.Parallel()
	p, ctx, masters := start(t, raftstore.NewMemory()), t.Context(), []string{user.SystemPrivilegedGroup}
	create := func(c kubernetes.Interface, path, body string) error {
		return c.CoreV1().RESTClient().Post().AbsPath("/api/v1", path).SetHeader("Content-Type", "application/json").
			Body([]byte(body)).Do(ctx).Error()
	}
	const pods = "namespaces/default/pods"
	objects := map[string]string{
		"nodes": `{"metadata": {"name": "a"}}`,
		pods:    `{"metadata": {"name": "a"}, "spec": {"containers": [{"name": "a", "image": "a"}]}}`,
		"persistentvolumes": `{"metadata": {"name": "a"},
			"spec": {"capacity": {"storage": "1"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/a"}}}`,
	}
	for path, body := range objects {
		if err := create(p.admin, path, body); err != nil {
			t.Fatal(err)
		}
	}
	lock := mutating("lock", serveHook(t, refuse), func(w *registration.MutatingWebhook) { w.ObjectSelector = nil })
	if _, err := p.admin.AdmissionregistrationV1().MutatingWebhookConfigurations().Create(ctx, lock, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	judged := func(what string, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "the hook says no") {
			t.Errorf("%s was not judged: %v", what, err)
		}
	}
	patch := func(c kubernetes.Interface, path string) error {
		return c.CoreV1().RESTClient().Patch(types.MergePatchType).AbsPath("/api/v1", path).
			Body([]byte(`{"metadata": {"annotations": {"a": "b"}}}`)).Do(ctx).Error()
	}

	const name = "system:rookery-controller"
	component, certified, impersonating := client(t, p.ClientConfig(name, masters...)), p.listen(t), p.listen(t)
	certified.TLSClientConfig = p.ca.sign(t, time.Now().Add(time.Hour), name, masters...)
	impersonating.TLSClientConfig = p.ca.sign(t, time.Now().Add(time.Hour), "admin", masters...)
	impersonating.Impersonate = clientrest.ImpersonationConfig{UserName: name, Groups: masters}
	for _, path := range []string{"nodes/a", "nodes/a/status", "persistentvolumes/a", pods + "/a", pods + "/a/status"} {
		if err := patch(component, path); err != nil {
			t.Errorf("%s: %v", path, err)
		}
		judged(path+" by a user of that name", patch(client(t, certified), path))
		judged(path+" by impersonation", patch(client(t, impersonating), path))
		judged(path+" on a user's behalf", patch(client(t, p.UserConfig(&user.DefaultInfo{Name: name, Groups: masters})), path))
	}
	judged("a new pod", create(component, pods, objects[pods]))
	judged("a new volume", create(component, "persistentvolumes", objects["persistentvolumes"]))
	judged("an eviction", create(component, pods+"/a/eviction", `{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "a"}}`))
	judged("a planned deletion", component.CoreV1().Pods("default").Delete(ctx, "a", metav1.DeleteOptions{}))
}
