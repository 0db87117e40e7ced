package apiserver_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// tab asks one peer with tokens, over HTTP/1.1.
type tab struct {
	t    *testing.T
	host string
}

func (b tab) open(method, path, token string, header ...string) *http.Response {
	b.t.Helper()
	r, err := http.NewRequestWithContext(b.t.Context(), method, b.host+path, nil)
	if err != nil {
		b.t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	answer, err := transport.RoundTrip(r)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { answer.Body.Close(); transport.CloseIdleConnections() })
	return answer
}

// session asks [apiserver.SessionPath], expects a status, and reads the answer into what is not nil.
func (b tab) session(method, token string, status int, into any) {
	b.t.Helper()
	answer := b.open(method, apiserver.SessionPath, token)
	body, err := io.ReadAll(answer.Body)
	if err == nil && into != nil {
		err = json.Unmarshal(body, into)
	}
	if err != nil || answer.StatusCode != status {
		b.t.Fatalf("%s: %d %s (%v), want %d", method, answer.StatusCode, body, err, status)
	}
}

// stream opens a watch or a shell, and returns a function that tells whether it has been closed.
func (b tab) stream(path, token string, status int, header ...string) (closed func() bool) {
	b.t.Helper()
	answer := b.open(http.MethodGet, path, token, header...)
	if answer.StatusCode != status {
		b.t.Fatalf("%s: %s", path, answer.Status)
	}
	var over atomic.Bool
	go func() { _, _ = io.Copy(io.Discard, answer.Body); over.Store(true) }() // an error ends it as well
	return over.Load
}

func (p *peer) sessionToken(t *testing.T, use string, lasts time.Duration, name string, groups ...string) string {
	t.Helper()
	who := &user.DefaultInfo{Name: name, Groups: groups}
	token, err := authentication.NewSessions(p.tokenKeys).Issue(who, use, time.Now().Add(lasts), time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// silentShells is an agent that accepts every upgrade and then says nothing.
func silentShells(t *testing.T) func(*apiserver.Config) {
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		if _, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+
			r.Header.Get("Upgrade")+"\r\n\r\n"); err == nil {
			_, _ = io.Copy(io.Discard, conn) // until the API closes it
		}
	}))
	t.Cleanup(agent.Close)
	return func(c *apiserver.Config) {
		c.Kubelet = func(context.Context, string) (*url.URL, http.RoundTripper, error) {
			return &url.URL{Scheme: "http", Host: agent.Listener.Addr().String()}, &http.Transport{}, nil
		}
	}
}

const watchServices = "/api/v1/services?watch=true"

// Signing out on one peer ends the session, its link and its streams on another, and no other session.
func TestSignOut(t *testing.T) {
	t.Parallel()
	store := raftstore.NewMemory()
	first := start(t, store)
	second := start(t, store, silentShells(t), func(c *apiserver.Config) { c.TokenKeys = first.tokenKeys })
	here, there := tab{t, first.listen(t).Host}, tab{t, second.listen(t).Host}
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "web"},
		Spec: corev1.PodSpec{NodeName: "n1", Containers: []corev1.Container{{Name: "web", Image: "web"}}}}
	if _, err := first.admin.CoreV1().Pods("default").Create(t.Context(), pod, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	link := first.sessionToken(t, authentication.Link, time.Minute, "ann", "system:masters")
	another := first.sessionToken(t, authentication.Session, time.Hour, "ann", "system:masters")
	var session apiserver.SessionToken
	here.session(http.MethodPost, link, http.StatusOK, &session)
	const exec = "/api/v1/namespaces/default/pods/web/exec?command=sh&stdout=true"
	closed := map[string]func() bool{
		"watch": there.stream(watchServices, session.Token, http.StatusOK),
		"shell": there.stream(exec, session.Token, http.StatusSwitchingProtocols, "Connection", "Upgrade", "Upgrade", "SPDY/3.1"),
		"watch over a WebSocket": there.stream(watchServices, session.Token, http.StatusSwitchingProtocols,
			"Connection", "Upgrade", "Upgrade", "websocket", "Origin", there.host,
			"Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "MDEyMzQ1Njc4OWFiY2RlZg=="),
	}
	anotherClosed := there.stream(watchServices, another, http.StatusOK)
	there.session(http.MethodGet, link, http.StatusOK, nil) // both tokens are in its cache now
	for name, is := range closed {
		if is() {
			t.Fatalf("the %s is closed already", name)
		}
	}

	here.session(http.MethodDelete, session.Token, http.StatusOK, nil)
	for _, b := range []tab{here, there} {
		b.session(http.MethodGet, session.Token, http.StatusUnauthorized, nil)
		b.session(http.MethodPost, link, http.StatusUnauthorized, nil)
		b.session(http.MethodGet, another, http.StatusOK, nil)
	}
	for name, is := range closed {
		poll.Until(t, patience, "the "+name+" is closed", is)
	}
	if anotherClosed() {
		t.Error("the watch of another session is closed")
	}
}

func TestAWatchEndsWhenItsSessionExpires(t *testing.T) {
	t.Parallel()
	p := start(t, raftstore.NewMemory())
	b := tab{t, p.listen(t).Host}
	token := p.sessionToken(t, authentication.Session, 3*time.Second, "ann", "system:masters")
	poll.Until(t, patience, "the watch is closed", b.stream(watchServices, token, http.StatusOK))
	b.session(http.MethodGet, token, http.StatusUnauthorized, nil)
}

// unwritable is a store without quorum for writes.
type unwritable struct {
	raftstore.Store
	now atomic.Bool
}

func (u *unwritable) Txn(ctx context.Context, txn raftstore.Txn) (raftstore.Result, error) {
	if u.now.Load() {
		return raftstore.Result{}, &raftstore.NoQuorumError{Missing: []string{"h2", "h3"}, Voters: 3}
	}
	return u.Store.Txn(ctx, txn)
}

func TestSignOutSaysWhatItCouldNotDo(t *testing.T) {
	t.Parallel()
	store := &unwritable{Store: raftstore.NewMemory()}
	p := start(t, store, func(c *apiserver.Config) {
		c.ConsolePeers = func() []apiserver.ConsolePeer {
			return []apiserver.ConsolePeer{
				{Name: "h1", Self: true, Alive: true}, {Name: "h2"},
			}
		}
	})
	b := tab{t, p.listen(t).Host}
	var ended apiserver.SessionEnded
	b.session(http.MethodDelete, p.sessionToken(t, authentication.Session, time.Hour, "ann"), http.StatusOK, &ended)
	if w := ended.Warning; strings.Contains(w, "h1") || !strings.Contains(w, "h2 does not answer") {
		t.Errorf("the warning: %q", w)
	}

	store.now.Store(true)
	token := p.sessionToken(t, authentication.Session, time.Hour, "ann")
	b.session(http.MethodDelete, token, http.StatusAccepted, &ended)
	if m := ended.Warning; !ended.Pending || !strings.Contains(m, "on this peer only") || !strings.Contains(m, "h2, h3") {
		t.Errorf("without quorum: %q", m)
	}
	b.session(http.MethodGet, token, http.StatusUnauthorized, nil)
}

// behind takes writes, and never has the leader's state.
type behind struct {
	raftstore.Store
	now atomic.Bool
}

func (b *behind) Sync(ctx context.Context) error {
	if b.now.Load() {
		return context.DeadlineExceeded
	}
	return b.Store.Sync(ctx)
}

func TestASessionChangesNothingThroughAPeerThatIsBehind(t *testing.T) {
	t.Parallel()
	store := &behind{Store: raftstore.NewMemory()}
	p := start(t, store, func(c *apiserver.Config) { c.Faulty = func() bool { return true } })
	b, token := tab{t, p.listen(t).Host}, p.sessionToken(t, authentication.Session, time.Hour, "ann")
	for _, refused := range []bool{false, true} {
		store.now.Store(refused)
		answer := b.open(http.MethodDelete, "/api/v1/namespaces/default/configmaps/a", token)
		if (answer.StatusCode == http.StatusServiceUnavailable) != refused {
			t.Errorf("behind: %t; %s", refused, answer.Status)
		}
		b.session(http.MethodGet, token, http.StatusOK, nil)
	}
}

func TestSessionInfo(t *testing.T) {
	t.Parallel()
	p := start(t, raftstore.NewMemory(), func(c *apiserver.Config) {
		c.ConsolePeers = func() []apiserver.ConsolePeer {
			at := netip.MustParseAddrPort
			return []apiserver.ConsolePeer{
				{Name: "h1", Self: true, Alive: true, Addresses: []netip.AddrPort{at("192.0.2.1:6443")}},
				{Name: "h2", Alive: true, Addresses: []netip.AddrPort{at("[2001:db8::2]:6443"), at("192.0.2.2:6443")}},
				{Name: "h3", Addresses: []netip.AddrPort{at("[2001:db8::3]:7443")}},
			}
		}
	})
	b := tab{t, p.listen(t).Host}
	for namespace, subject := range map[string]rbacv1.Subject{
		"default": {Kind: "User", Name: "ann"}, "kube-public": {Kind: "Group", Name: "staff"},
		"kube-node-lease": {Kind: "ServiceAccount", Name: "ann"},
	} {
		binding := &rbacv1.RoleBinding{ObjectMeta: metav1.ObjectMeta{Name: "people"},
			Subjects: []rbacv1.Subject{subject}, RoleRef: rbacv1.RoleRef{Kind: "ClusterRole", Name: "edit"}}
		if _, err := p.admin.RbacV1().RoleBindings(namespace).Create(t.Context(), binding, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		name, group, namespaces string
		admin                   bool
	}{
		{"ann", "staff", "default kube-public", false},
		{"system:serviceaccount:kube-node-lease:ann", "others", "kube-node-lease", false},
		{"bob", "others", "", false},
		{"root", "system:masters", "default kube-node-lease kube-public kube-system", true},
	} {
		token := p.sessionToken(t, authentication.Session, time.Hour, c.name, c.group)
		var got apiserver.SessionInfo
		poll.Until(t, patience, "the namespaces of "+c.name, func() bool {
			b.session(http.MethodGet, token, http.StatusOK, &got)
			return strings.Join(got.Namespaces, " ") == c.namespaces
		})
		peers := []apiserver.SessionPeer{
			{Name: "h2", URL: "https://192.0.2.2:6443/console/", Alive: true},
			{Name: "h3", URL: "https://[2001:db8::3]:7443/console/"},
		}
		if got.User != c.name || got.Admin != c.admin || got.Everywhere != c.admin || got.Kind != "session" ||
			time.Until(got.Expires).Round(time.Hour) != time.Hour || got.Peer != "h1" || !reflect.DeepEqual(got.Peers, peers) {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}
