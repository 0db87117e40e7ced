package apiserver_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Who may ask the agent of a node itself, as monitoring does.
func TestKubeletPort(t *testing.T) {
	t.Parallel()
	p := start(t, raftstore.NewMemory())
	ctx := t.Context()
	role := &rbacv1.ClusterRole{ObjectMeta: metav1.ObjectMeta{Name: "monitoring"}, Rules: []rbacv1.PolicyRule{
		{APIGroups: []string{""}, Resources: []string{"nodes/metrics", "nodes/pods"}, Verbs: []string{"get"}},
		{APIGroups: []string{""}, Resources: []string{"nodes/proxy"}, ResourceNames: []string{"other"}, Verbs: []string{"*"}},
	}}
	if _, err := p.admin.RbacV1().ClusterRoles().Create(ctx, role, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	binding := &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "monitoring"}, RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role.Name},
		Subjects: []rbacv1.Subject{{Kind: "ServiceAccount", Namespace: "default", Name: "default"}},
	}
	if _, err := p.admin.RbacV1().ClusterRoleBindings().Create(ctx, binding, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	token, err := p.admin.CoreV1().ServiceAccounts("default").CreateToken(ctx, "default", &authenticationv1.TokenRequest{}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}

	h := p.Kubelet("n1", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.URL.Path) }))
	ask := func(method, path, token string, cert *x509.Certificate) int {
		r := httptest.NewRequestWithContext(ctx, method, path, nil)
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		if r.TLS = new(tls.ConnectionState); cert != nil {
			r.TLS.PeerCertificates = []*x509.Certificate{cert}
		}
		answer := httptest.NewRecorder()
		h.ServeHTTP(answer, r)
		return answer.Code
	}
	secret := token.Status.Token
	poll.Until(t, patience, "the role counts", func() bool { return ask("GET", "/metrics", secret, nil) == 200 })
	block, _ := pem.Decode(p.ca.sign(t, time.Now().Add(time.Hour), "admin", "system:masters").CertData)
	admin, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	if got := ask("GET", "/exec/default/a/web", "", admin); got != 200 {
		t.Errorf("an administrator: %d", got)
	}
	for _, tt := range []struct {
		method, path, token string
		want                int
	}{
		{"GET", "/metrics/cadvisor", secret, 200},
		{"GET", "/pods", secret, 200},
		{"POST", "/metrics", secret, 403},
		{"GET", "/metricsandmore", secret, 403},
		{"GET", "/stats/summary", secret, 403},
		{"GET", "/logs/syslog", secret, 403},
		{"GET", "/containerLogs/default/a/web", secret, 403},
		{"POST", "/exec/default/a/web", secret, 403},
		{"GET", "/metrics", "", 401},
		{"GET", "/healthz", "", 403}, // open on the API's port alone
		{"GET", "/metrics", "wrong", 401},
	} {
		if got := ask(tt.method, tt.path, tt.token, nil); got != tt.want {
			t.Errorf("%s %s with token %.5q: %d, want %d", tt.method, tt.path, tt.token, got, tt.want)
		}
	}

	// Who may look through the node proxy may not run commands by a mere get.
	role.Rules = []rbacv1.PolicyRule{{APIGroups: []string{""}, Resources: []string{"nodes/proxy"}, Verbs: []string{"get"}}}
	if _, err := p.admin.RbacV1().ClusterRoles().Update(ctx, role, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, patience, "the new role counts", func() bool { return ask("GET", "/containerLogs/default/a/web", secret, nil) == 200 })
	if got := ask("GET", "/exec/default/a/web", secret, nil); got != 403 {
		t.Errorf("exec by GET: %d", got)
	}
}
