package apiserver_test

import (
	"net/http"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const (
	inDefault = "/api/v1/namespaces/default/"
	execInWeb = inDefault + "pods/web/exec?command=sh&stdout=true"
)

// withEditor has the pod web, and a local user with the bindings view and edit, whose session it returns.
func withEditor(t *testing.T, store raftstore.Store) (p *peer, b tab, token string) {
	p = start(t, store, silentShells(t))
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "web"},
		Spec: corev1.PodSpec{NodeName: "n1", Containers: []corev1.Container{{Name: "web", Image: "web"}}}}
	if _, err := p.admin.CoreV1().Pods("default").Create(t.Context(), pod, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, role := range []string{"view", "edit"} {
		binding := &rbacv1.RoleBinding{ObjectMeta: metav1.ObjectMeta{Name: role},
			Subjects: []rbacv1.Subject{{Kind: "User", Name: "local:bob"}},
			RoleRef:  rbacv1.RoleRef{Kind: "ClusterRole", Name: "system:aggregate-to-" + role}}
		if _, err := p.admin.RbacV1().RoleBindings("default").Create(t.Context(), binding, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Users().Add(t.Context(), "bob", password); err != nil {
		t.Fatal(err)
	}
	b, token = tab{t, p.listen(t).Host}, p.signIn(t, "bob", 30*24)
	poll.Until(t, patience, "bob is an editor", func() bool {
		return b.open(http.MethodGet, inDefault+"secrets", token).StatusCode == http.StatusOK
	})
	return p, b, token
}

func (b tab) upgraded(path, token string) (closed func() bool) {
	return b.stream(path, token, http.StatusSwitchingProtocols, "Connection", "Upgrade", "Upgrade", "SPDY/3.1")
}

func TestRevokingARoleEndsWhatNeededIt(t *testing.T) {
	t.Parallel()
	p, b, token := withEditor(t, raftstore.NewMemory())
	viewClosed := b.stream(inDefault+"pods?watch=true", token, http.StatusOK)
	closed := map[string]func() bool{
		"shell": b.upgraded(execInWeb, token), "port-forward": b.upgraded(inDefault+"pods/web/portforward", token),
		"watch": b.stream(inDefault+"secrets?watch=true", token, http.StatusOK),
	}
	if err := p.admin.RbacV1().RoleBindings("default").Delete(t.Context(), "edit", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	for name, is := range closed {
		poll.Until(t, patience, "the "+name+" is closed", is)
	}
	if viewClosed() {
		t.Error("a watch that the other role allows is closed")
	}
}

func TestALocalUserOnlyLooksOnAPeerThatIsCutOff(t *testing.T) {
	t.Parallel()
	store := &behind{Store: raftstore.NewMemory()}
	p, b, token := withEditor(t, store)
	shellClosed, watchClosed := b.upgraded(execInWeb, token), b.stream(inDefault+"pods?watch=true", token, http.StatusOK)
	root := b.upgraded(execInWeb, p.sessionToken(t, authentication.Session, time.Hour, "root", "system:masters"))
	store.now.Store(true)
	for path, method := range map[string]string{
		execInWeb: "GET", inDefault + "pods/web/proxy/": "GET", inDefault + "secrets?resourceVersion=0": "GET",
		inDefault + "serviceaccounts/default/token": "POST",
	} {
		if answer := b.open(method, path, token); answer.StatusCode != http.StatusServiceUnavailable {
			t.Errorf("%s: %s", path, answer.Status)
		}
	}
	b.stream(inDefault+"pods?resourceVersion=0", token, http.StatusOK)
	poll.Until(t, time.Minute, "the shell is closed", shellClosed)
	if watchClosed() || root() {
		t.Errorf("closed: the watch %t, root's shell %t", watchClosed(), root())
	}
}
