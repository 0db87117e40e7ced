package apiserver_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const password = "three unrelated words"

// twoPeers share a store and their keys, and know the users ann and bob.
func twoPeers(t *testing.T, store raftstore.Store) (first *peer, here, there tab) {
	first = start(t, store)
	second := start(t, store, func(c *apiserver.Config) { c.TokenKeys = first.tokenKeys })
	for _, name := range []string{"ann", "bob"} {
		if err := first.Users().Add(t.Context(), name, password); err != nil {
			t.Fatal(err)
		}
	}
	return first, tab{t, first.listen(t).Host}, tab{t, second.listen(t).Host}
}

// signIn asks to be remembered, and expects a session that lasts so many hours.
func (p *peer) signIn(t *testing.T, name string, hours time.Duration) string {
	t.Helper()
	body := fmt.Sprintf(`{"name": %q, "password": %q, "remember": true}`, name, password)
	r, w := httptest.NewRequest(http.MethodPost, "/session/password", strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("User-Agent", "Mozilla/5.0 (Linux; Android 10; K) Chrome/140.0.0.0 Mobile Safari/537.36")
	p.Handler().ServeHTTP(w, r)
	var got apiserver.SessionToken
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || time.Until(got.Expires).Round(time.Hour) != hours*time.Hour {
		t.Fatalf("sign in as %s: %d %s (%v), want %d hours", name, w.Code, w.Body, err, hours)
	}
	return got.Token
}

func (p *peer) link(t *testing.T) (link apiserver.SessionToken) {
	t.Helper()
	answer, err := p.admin.CoreV1().RESTClient().Post().AbsPath(apiserver.SessionPath).DoRaw(t.Context())
	if err := errors.Join(err, json.Unmarshal(answer, &link)); err != nil || len(link.Token) > 32 {
		t.Fatalf("the link: %s (%v)", answer, err)
	}
	return link
}

func (b tab) devices(token string) (all []adminwire.Device) {
	b.t.Helper()
	if err := json.NewDecoder(b.open(http.MethodGet, adminwire.DevicesPath, token).Body).Decode(&all); err != nil {
		b.t.Fatal(err)
	}
	return all
}

func TestDevices(t *testing.T) {
	t.Parallel()
	p, here, there := twoPeers(t, raftstore.NewMemory())
	_, err := p.admin.RbacV1().ClusterRoleBindings().Create(t.Context(), &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "people"}, RoleRef: rbacv1.RoleRef{Kind: "ClusterRole", Name: "cluster-admin"},
		Subjects: []rbacv1.Subject{{Kind: "User", Name: "local:ann"}, {Kind: "User", Name: "bob"}}, // another bob
	}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	ann, bob := p.signIn(t, "ann", 30*24), p.signIn(t, "bob", 30*24)
	poll.Until(t, patience, "the administrator sees all devices", func() bool { return len(there.devices(ann)) == 2 })
	own := there.devices(bob)
	if len(own) != 1 || !own[0].Current || own[0].User != "local:bob" || own[0].Browser != "Chrome on Android" {
		t.Fatalf("bob's devices: %+v", own)
	}
	there.open(http.MethodDelete, adminwire.DevicesPath+"/"+own[0].ID, ann)
	here.session(http.MethodGet, bob, http.StatusUnauthorized, nil)

	left := there.devices(ann)
	bob = p.signIn(t, "bob", 30*24)
	if got := there.open(http.MethodDelete, adminwire.DevicesPath+"/"+left[0].ID, bob); len(left) != 1 || got.StatusCode != 404 {
		t.Errorf("bob revokes of %+v: %s", left, got.Status)
	}

	closed := there.stream(watchServices, ann, http.StatusOK)
	if err := p.Users().SetPassword(t.Context(), "ann", password); err != nil {
		t.Fatal(err)
	}
	there.session(http.MethodGet, ann, http.StatusUnauthorized, nil)
	poll.Until(t, patience, "a new password closes the watch", closed)
	if all := there.devices(p.signIn(t, "ann", 30*24)); len(all) != 2 {
		t.Errorf("after a new password: %+v", all)
	}
}

func TestALinkWorksOnceAndSigningInNeedsNoQuorum(t *testing.T) {
	t.Parallel()
	store := &unwritable{Store: raftstore.NewMemory()}
	p, here, there := twoPeers(t, store)
	link := p.link(t)
	here.session(http.MethodGet, link.Token, http.StatusOK, nil)
	here.stream(watchServices, link.Token, http.StatusUnauthorized)
	there.session(http.MethodPost, link.Token, http.StatusOK, nil)
	here.session(http.MethodPost, link.Token, http.StatusUnauthorized, nil)

	link = p.link(t)
	store.now.Store(true)
	here.session(http.MethodPost, link.Token, http.StatusServiceUnavailable, nil)
	if link = p.link(t); !strings.Contains(link.Warning, "no quorum") {
		t.Errorf("the warning: %q", link.Warning)
	}
	there.session(http.MethodPost, link.Token, http.StatusUnauthorized, nil)
	here.session(http.MethodPost, link.Token, http.StatusOK, nil)
	here.session(http.MethodPost, link.Token, http.StatusUnauthorized, nil)
	there.session(http.MethodGet, p.signIn(t, "ann", 12), http.StatusOK, nil)
}
