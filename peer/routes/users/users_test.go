package users

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/peer/apitest"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
)

func TestUsersAndTheirRoles(t *testing.T) {
	api, client := apitest.Start(t)
	mux, bindings := http.NewServeMux(), client.RbacV1().RoleBindings("default")
	Register(mux, caller.New(api), api, Site{
		Peers: func() []apiserver.ConsolePeer { return nil }, Names: func() ([]string, error) { return nil, nil },
	})
	_, err := bindings.Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "team"}, RoleRef: rbacv1.RoleRef{Kind: "ClusterRole", Name: "view"},
		Subjects: []rbacv1.Subject{{Kind: "User", Name: "local:bob"}, {Kind: "User", Name: "bob"}},
	}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	ann := request.WithUser(t.Context(), &user.DefaultInfo{Name: "local:ann", Groups: []string{user.SystemPrivilegedGroup}})
	add := func(name, role string) string {
		return fmt.Sprintf(`{"name": %q, "password": "three unrelated words", "role": %s}`, name, role)
	}
	const edit, view = `{"name":"edit","namespace":"default"}`, `{"name":"view"}`
	for _, step := range []struct {
		method, path, body string
		code               int
		says               string
	}{
		{"POST", "", add("bob", `{}`), 400, "no ClusterRole"},
		{"POST", "", add("bob", `{"name":"edti"}`), 400, "no ClusterRole"},
		{"POST", "", add("bob", `{"name":"edit","namespace":"none"}`), 404, "not found"},
		{"POST", "/bob/grant", edit, 404, "no user"},
		{"POST", "", add("bob", edit), 200, ""},
		{"POST", "", add("bob", `{"name":"cluster-admin"}`), 409, "exists already"},
		{"POST", "/local:bob/grant", view, 200, ""},
		{"GET", "", "", 200, `Z","roles":[` + view + "," + edit + `,{"name":"view","namespace":"default"}]}]`},
		{"POST", "/bob/revoke", view, 200, ""},
		{"POST", "/bob/revoke", view, 404, "does not have"},
		{"PUT", "/bob/password", `{"password":"short"}`, 400, "12 to 256"},
		{"DELETE", "/bob", "", 200, ""},
		{"GET", "", "", 200, "[]\n"},
		{"POST", "", add("ann", view), 200, ""},
		{"DELETE", "/ann", "", 409, "yourself"},
		{"POST", "/ann/revoke", `{"name":"cluster-admin"}`, 409, "your own"},
	} {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequestWithContext(ann, step.method, adminwire.UsersPath+step.path, strings.NewReader(step.body)))
		if w.Code != step.code || !strings.Contains(w.Body.String(), step.says) {
			t.Fatalf("%+v: %d %s", step, w.Code, w.Body)
		}
	}
	left, err := bindings.List(t.Context(), metav1.ListOptions{})
	if err != nil || len(left.Items) != 1 || len(left.Items[0].Subjects) != 1 || left.Items[0].Subjects[0].Name != "bob" {
		t.Errorf("the bindings that are left: %v (%v)", left, err)
	}
}
