package errands

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
	"github.com/rundigitalplatform/rookery/apps/delivery/errand"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/peer/apitest"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
)

func TestOnlyAnAdministratorsEditIsWritten(t *testing.T) {
	server, client := apitest.Start(t)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	filesOf := func(text string) compose.Files {
		return compose.Files{Files: []compose.File{{Name: "compose.yaml", Text: text}}, Compose: []string{"compose.yaml"}}
	}
	ctx, create, data, mux := t.Context(), metav1.CreateOptions{}, t.TempDir(), http.NewServeMux()
	before, after := filesOf("old"), filesOf("new")
	New(Config{
		As: caller.New(server), DataDir: data, Log: slog.New(slog.DiscardHandler),
		Run: func(ctx context.Context, e errand.Errand, _ http.Handler) (_ errand.Outcome, err error) {
			if e.Verb == errand.Up {
				_, err = client.CoreV1().Secrets(e.Namespace).Update(ctx, &corev1.Secret{
					ObjectMeta: metav1.ObjectMeta{Name: compose.FilesName},
					StringData: map[string]string{compose.VersionKey: after.Version(), compose.BaselineKey: "{}"},
				}, metav1.UpdateOptions{})
			}
			return errand.Outcome{}, err
		},
		Do: func(_ string, r *http.Request) (*http.Response, error) {
			w := httptest.NewRecorder()
			mux.ServeHTTP(w, r)
			return w.Result(), nil
		},
	}).Register(mux)
	root := &user.DefaultInfo{Name: "root", Groups: []string{user.SystemPrivilegedGroup}}
	must(client.RbacV1().ClusterRoleBindings().Create(ctx, &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "jane"}, Subjects: []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: "jane"}},
		RoleRef: rbacv1.RoleRef{Kind: "ClusterRole", Name: "jane"},
	}, create))
	must(client.RbacV1().ClusterRoles().Create(ctx, &rbacv1.ClusterRole{
		ObjectMeta: metav1.ObjectMeta{Name: "jane"}, Rules: []rbacv1.PolicyRule{{
			APIGroups: []string{"", "apps"}, Resources: []string{"configmaps", "secrets", "deployments"}, Verbs: []string{"get", "create"},
		}},
	}, create))
	for _, c := range []struct{ namespace, verb, says, text string }{
		{"written", "up", "is also written", "new"},
		{"previewed", "preview", "is also written", "old"},
		{"touched", "up", "who is no administrator", "old"},
		{"behind", "up", "lacks an earlier edit", "old"},
		{"forged", "up", "root has not run", "old"},
		{"tenant", "up", "only an administrator", "old"},
	} {
		dir, who := t.TempDir(), root
		file := filepath.Join(dir, "compose.yaml")
		secret := &corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{Name: compose.FilesName}, Data: map[string][]byte{compose.FilesKey: before.JSON()},
		}
		must(nil, projectdir.Register(data, c.namespace, dir, false))
		switch must(nil, os.WriteFile(file, []byte("old"), 0o600)); c.namespace {
		case "touched":
			secret.Annotations = map[string]string{projectdir.EditedByAnnotation: "jane"}
		case "behind":
			secret.Data[compose.BaselineKey] = []byte("{}")
		case "forged":
			must(nil, projectdir.Register(data, c.namespace, t.TempDir(), false))
		case "tenant":
			who = &user.DefaultInfo{Name: "jane", Groups: []string{user.AllAuthenticated}}
		}
		must(client.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: c.namespace}}, create))
		must(client.CoreV1().Secrets(c.namespace).Create(ctx, secret, create))
		must(client.CoreV1().ConfigMaps(c.namespace).Create(ctx, &corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Name: compose.RecordName}, Data: map[string]string{"peer": "h1", "directory": dir},
		}, create))

		body, _ := json.Marshal(errand.Project{Files: after, Base: before.Version()})
		var w *httptest.ResponseRecorder
		poll.Until(t, time.Minute, "the role is bound", func() bool {
			w = httptest.NewRecorder()
			mux.ServeHTTP(w, httptest.NewRequestWithContext(request.WithUser(ctx, who), "POST",
				"/rookery/v1/namespaces/"+c.namespace+"/compose/"+c.verb, bytes.NewReader(body)))
			return w.Code != http.StatusForbidden
		})
		text, _ := os.ReadFile(file)
		secret, err := client.CoreV1().Secrets(c.namespace).Get(ctx, compose.FilesName, metav1.GetOptions{})
		_, behind := secret.Data[compose.BaselineKey]
		if must(nil, err); !strings.Contains(w.Body.String(), c.says) || string(text) != c.text ||
			behind != (c.verb == "up" && c.text == "old") {
			t.Errorf("%+v: %s; the file has %q, the Secret %q", c, w.Body, text, secret.Data)
		}
	}
}
