package access

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/peer/apitest"
)

// A role lets its user past the guard of a route for administrators only if it is cluster-admin, or the same by another
// name. Behind a route for users, the handler asks RBAC for what it does.
func TestEveryRouteAgainstEveryRole(t *testing.T) {
	const (
		resources = `{verbs: ["*"], apiGroups: ["*"], resources: ["*"]}`
		urls      = `{verbs: ["*"], nonResourceURLs: ["*"]}`
	)
	api, client := apitest.Start(t)
	for name, rules := range map[string]string{
		"the-same":      resources + "," + urls,
		"all-resources": resources,
		"all-urls":      urls,
		"our-urls":      `{verbs: ["*"], nonResourceURLs: ["/rookery/*"]}`,
		"reads-all":     `{verbs: [get, list, watch], apiGroups: ["*"], resources: ["*"]},` + urls,
		"writes-all":    `{verbs: [get, create, update, patch, delete], apiGroups: ["*"], resources: ["*"]},` + urls,
		"one-group":     `{verbs: ["*"], apiGroups: [""], resources: ["*"]},` + urls,
		"one-resource":  `{verbs: ["*"], apiGroups: ["*"], resources: [pods, "*/scale"]},` + urls,
		"one-name":      `{verbs: ["*"], apiGroups: ["*"], resources: ["*"], resourceNames: ["*"]},` + urls,
	} {
		role := &rbacv1.ClusterRole{ObjectMeta: metav1.ObjectMeta{Name: name}}
		must(t, yaml.UnmarshalStrict([]byte("["+rules+"]"), &role.Rules))
		_, err := client.RbacV1().ClusterRoles().Create(t.Context(), role, metav1.CreateOptions{})
		must(t, err)
	}
	roles, err := client.RbacV1().ClusterRoles().List(t.Context(), metav1.ListOptions{})
	must(t, err)
	isAdmin := map[string]bool{"unbound": false}
	for _, role := range roles.Items {
		isAdmin[bind(t, client, role.Name, "")] = role.Name == "cluster-admin" || role.Name == "the-same"
	}
	isAdmin[bind(t, client, "cluster-admin", "kube-system")] = false
	poll.Until(t, time.Minute, "RBAC knows all roles and bindings", func() bool {
		rbac := api.Informers().Rbac().V1()
		_, ofCluster := rbac.ClusterRoleBindings().Lister().Get(roles.Items[len(roles.Items)-1].Name + "@")
		_, ofNamespace := rbac.RoleBindings().Lister().RoleBindings("kube-system").Get("cluster-admin@kube-system")
		return ofCluster == nil && ofNamespace == nil &&
			len(rbac.ClusterRoles().Informer().GetStore().ListKeys()) == len(roles.Items)
	})

	for name, admin := range isAdmin {
		guard := Guard(Config{
			Peer: func(*http.Request) (string, error) { return "", errors.New("no peer") },
			User: func(*http.Request) (user.Info, error) {
				return &user.DefaultInfo{Name: name, Groups: []string{user.AllAuthenticated}}, nil
			},
			Admin: api.IsAdmin, Audit: api.ServeAudited,
		}, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if IsAdmin(r) != admin {
				t.Errorf("%s: the handler of %s is told that IsAdmin is %t", name, r.URL, !admin)
			}
		}))
		for _, rt := range append(routes(), route{pattern: v1 + "unlisted", callers: admins}) {
			w, want := httptest.NewRecorder(), http.StatusForbidden
			if rt.callers&(anyone|users) != 0 || admin && rt.callers&admins != 0 {
				want = http.StatusOK
			}
			if guard.ServeHTTP(w, requestFor(rt.pattern)); w.Code != want {
				t.Errorf("%s: %s answers %d, want %d", name, rt.pattern, w.Code, want)
			}
		}
	}
}

// bind gives a role to the user ROLE@NAMESPACE, and returns that name. No namespace is the whole cluster.
func bind(t *testing.T, client kubernetes.Interface, role, namespace string) string {
	name := role + "@" + namespace
	b := rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: name}, Subjects: []rbacv1.Subject{{Kind: "User", Name: name}},
		RoleRef: rbacv1.RoleRef{Kind: "ClusterRole", Name: role},
	}
	var err error
	if namespace == "" {
		_, err = client.RbacV1().ClusterRoleBindings().Create(t.Context(), (*rbacv1.ClusterRoleBinding)(&b), metav1.CreateOptions{})
	} else {
		_, err = client.RbacV1().RoleBindings(namespace).Create(t.Context(), &b, metav1.CreateOptions{})
	}
	must(t, err)
	return name
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
