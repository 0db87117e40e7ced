package access

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/peer/apitest"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
)

func sentBy(u user.Info) Config {
	return Config{
		Peer:  func(*http.Request) (string, error) { return "", errors.New("no peer") },
		User:  func(*http.Request) (user.Info, error) { return u, nil },
		Audit: func(w http.ResponseWriter, r *http.Request, _ user.Info, h http.Handler) { h.ServeHTTP(w, r) },
	}
}

func TestAnUnconfirmedUserOnlyLooks(t *testing.T) {
	cfg := sentBy(&user.DefaultInfo{Groups: []string{user.SystemPrivilegedGroup}})
	cfg.Confirm = func(context.Context, user.Info) error { return reply.Errorf(503, "cut off") }
	guard := Guard(cfg, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for pattern, want := range map[string]int{
		"GET " + v1 + "status": 200, "GET " + inNamespace + "crashes": 200, "GET " + v1 + "backup": 503,
		"GET " + v1 + "backup-schedule/key": 503, "GET " + inNamespace + "files/a": 503, "GET " + v1 + "mounts/a/b": 503,
		"POST " + v1 + "site/survey": 503, "GET " + v1 + "unlisted": 503,
	} {
		w := httptest.NewRecorder()
		if guard.ServeHTTP(w, requestFor(pattern)); w.Code != want {
			t.Errorf("%s answers %d, want %d", pattern, w.Code, want)
		}
	}
}

// The right to upload is one that the handler asks for, and that to download a backup is the guard's.
func TestATransferEndsWithItsRole(t *testing.T) {
	api, client := apitest.Start(t)
	editor := &user.DefaultInfo{Name: bind(t, client, "system:aggregate-to-edit", "default")}
	admin := &user.DefaultInfo{Name: bind(t, client, "cluster-admin", "")}
	poll.Until(t, time.Minute, "RBAC knows the bindings", func() bool {
		_, err := api.Informers().Rbac().V1().RoleBindings().Lister().RoleBindings("default").Get(editor.Name)
		return err == nil && api.IsAdmin(t.Context(), admin)
	})
	serve := func(u user.Info, r *http.Request, h http.HandlerFunc) (panicked any) {
		defer func() { panicked = recover() }()
		cfg := sentBy(u)
		cfg.Admin, cfg.Audit = api.IsAdmin, api.ServeAudited
		Guard(cfg, h).ServeHTTP(httptest.NewRecorder(), r)
		return nil
	}
	fails := func(to io.Writer, from io.Reader) {
		poll.Until(t, time.Minute, "the transfer fails", func() bool { _, err := io.CopyN(to, from, 1); return err != nil })
	}
	upload, failed := httptest.NewRequest("PUT", v1+"namespaces/default/files/a", rand.Reader), false
	serve(editor, upload, func(_ http.ResponseWriter, r *http.Request) {
		must(t, caller.New(api).Allowed(r, authorizationv1.ResourceAttributes{Namespace: "default", Verb: "create", Resource: "pods"}))
		must(t, client.RbacV1().RoleBindings("default").Delete(t.Context(), editor.Name, metav1.DeleteOptions{}))
		fails(io.Discard, r.Body)
		failed = true
	})
	end := serve(admin, requestFor("GET "+v1+"backup"), func(w http.ResponseWriter, _ *http.Request) {
		must(t, client.RbacV1().ClusterRoleBindings().Delete(t.Context(), admin.Name, metav1.DeleteOptions{}))
		fails(w, rand.Reader)
	})
	if !failed || end != http.ErrAbortHandler {
		t.Errorf("the upload has failed: %t; the download has ended with %v", failed, end)
	}
}
