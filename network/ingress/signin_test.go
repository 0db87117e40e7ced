package ingress

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

func serverOf(t *testing.T, f http.HandlerFunc) string {
	s := httptest.NewServer(f)
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// protected makes the Ingress of app.example, and waits until it answers a stranger so.
func (w *world) protected(annotations map[string]string, stranger int) *http.Response {
	w.t.Helper()
	ing := in(w.t, "shop", "app", "rules: [{host: app.example, ALL}]")
	ing.Annotations = map[string]string{}
	for name, value := range annotations {
		ing.Annotations[nginxDomain+name] = value
	}
	if said := Problems("shop", ing.Annotations); len(said) > 0 {
		w.t.Errorf("apply would warn: %v", said)
	}
	w.create(ing)
	resp, _ := w.until(stranger, "https://app.example/a%20b?c=d&e=f")
	return resp
}

// visit returns what the pod has seen of a request that is let in.
func (w *world) visit(method, url string, headers ...string) (resp *http.Response, got seen) {
	w.t.Helper()
	resp, text, err := w.ask(method, url, strings.NewReader("body"), headers...)
	if must(w.t, err); resp.StatusCode != 200 {
		w.t.Fatalf("%s: %d %s", url, resp.StatusCode, text)
	}
	must(w.t, json.Unmarshal([]byte(text), &got))
	return resp, got
}

// authelia answers as its endpoint auth-request does: by X-Original-URL, X-Original-Method and the session's cookie.
func authelia(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	session, _ := r.Cookie("authelia_session")
	target := r.Header.Get("X-Original-URL")
	switch {
	case r.Method != "GET" || r.URL.Path != "/api/authz/auth-request" || len(body) > 0 || r.Header.Get("X-Original-Method") == "",
		r.Header.Get("Upgrade") != "" || r.Header.Get("X-Forwarded-Host") != "" || r.Header.Get("X-Forwarded-For") != "127.0.0.1":
		w.WriteHeader(400)
	case strings.HasSuffix(target, "://app.example/public"):
	case strings.HasSuffix(target, "://app.example/denied"):
		w.WriteHeader(403)
	case session == nil:
		w.WriteHeader(401)
	default:
		w.Header().Set("Remote-User", session.Value)
		w.Header().Set("Set-Cookie", "authelia_session=renewed")
	}
}

func autheliaWorld(t *testing.T, pod string) (*world, *http.Response) {
	w := newWorld(t, func(c *Config) { c.Domain = "cluster.local" })
	w.service("web", "n1="+pod)
	w.service("authelia", "auth="+serverOf(t, authelia))
	return w, w.protected(map[string]string{
		"auth-method":           "GET",
		"auth-url":              "http://authelia.shop.svc.cluster.local/api/authz/auth-request",
		"auth-signin":           "https://auth.example.com?rm=$request_method",
		"auth-response-headers": "Remote-User,Remote-Name,Remote-Groups,Remote-Email",
	}, 302)
}

func TestAuthelia(t *testing.T) {
	w, stranger := autheliaWorld(t, backendServer(t, "web"))
	if got, want := stranger.Header.Get("Location"), "https://auth.example.com?rm=GET&rd=https://app.example%2Fa%2520b%3Fc%3Dd%26e%3Df"; got != want {
		t.Errorf("a stranger is sent to %s, want %s", got, want)
	}
	w.until(403, "http://app.example/denied")
	w.until(403, "http://App.Example./denied")
	claims := []string{"Remote-User: root", "Remote_User: root", "remote.groups: root", "Remote-Email: root", "X-Authentik-Uid: root", "X-Forwarded-User: root",
		"Connection: Remote-User, X-Original-URL", "X-Forwarded-Host: other.example", "X-Forwarded-For: 192.0.2.1"}
	resp, got := w.visit("POST", "http://app.example/", append(claims, "Cookie: authelia_session=ann")...)
	if !slices.Equal(got.Header["Remote-User"], []string{"ann"}) || strings.Contains(fmt.Sprint(got.Header), "root") || got.Body != "body" {
		t.Errorf("the pod saw %+v", got)
	}
	if resp.Header.Get("Set-Cookie") != "authelia_session=renewed" || resp.Header.Get("Remote-User") != "" {
		t.Errorf("the client saw %v", resp.Header)
	}
	if _, got := w.visit("GET", "http://app.example/public", claims...); strings.Contains(fmt.Sprint(got.Header), "root") {
		t.Errorf("on a path without a sign-in the pod saw %v", got.Header)
	}
	resp, _, err := w.ask("GET", "http://app.example/", nil, "X-Original-URL: http://app.example/public")
	if must(t, err); resp.StatusCode != 302 {
		t.Errorf("a client that names another URL gets %d", resp.StatusCode)
	}
}

func TestWebSocketBehindSignIn(t *testing.T) {
	w, _ := autheliaWorld(t, serverOf(t, func(w http.ResponseWriter, r *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nUser: %s\r\n\r\n", r.Header.Get("Remote-User"))
	}))
	for cookie, want := range map[string]string{"a=b": "302  ", "authelia_session=ann": "101 ann authelia_session=renewed"} {
		conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", w.http))
		must(t, err)
		defer conn.Close()
		fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: app.example\r\nConnection: Remote-User, Upgrade\r\nUpgrade: websocket\r\nCookie: %s\r\n\r\n", cookie)
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		must(t, err)
		if got := fmt.Sprint(resp.StatusCode, " ", resp.Header.Get("User"), " ", resp.Header.Get("Set-Cookie")); got != want {
			t.Errorf("with %s: %q, want %q", cookie, got, want)
		}
	}
}

// The outpost finds the application by X-Forwarded-Host, and begins a session with its 401.
func TestAuthentik(t *testing.T) {
	w := newWorld(t, nil)
	w.service("web", "n1="+backendServer(t, "web"))
	w.service("outpost", "n1="+serverOf(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("X-Forwarded-Host") != "app.example" || r.URL.Path != "/outpost.goauthentik.io/auth/nginx":
			w.WriteHeader(404)
		case r.Header.Get("Cookie") == "":
			w.Header().Set("Set-Cookie", "authentik_proxy=new")
			w.WriteHeader(401)
		default:
			w.Header().Set("X-authentik-username", "ann")
		}
	}))
	stranger := w.protected(map[string]string{
		"auth-url":              "http://outpost.shop.svc/outpost.goauthentik.io/auth/nginx",
		"auth-signin":           "https://app.example/outpost.goauthentik.io/start?rd=$scheme://$http_host$escaped_request_uri",
		"auth-response-headers": "Set-Cookie,X-authentik-username,X-authentik-groups\n# a remark, with 'authorization' in it",
		"auth-snippet":          "# the provider's host; with its port\nproxy_set_header X-Forwarded-Host $http_host;\n",
	}, 302)
	if h := stranger.Header; h.Get("Set-Cookie") != "authentik_proxy=new" || !strings.Contains(h.Get("Location"), "/start?rd=https://app.example%2Fa") {
		t.Errorf("a stranger gets %v", h)
	}
	_, got := w.visit("GET", "https://app.example/", "Cookie: authentik_proxy=x", "X-authentik-groups: admins", "Authorization: Bearer own")
	if h := got.Header; h.Get("X-Authentik-Username") != "ann" || h.Get("X-Authentik-Groups") != "" || h.Get("Authorization") != "Bearer own" {
		t.Errorf("the pod saw %v", h)
	}
}

// oauth2-proxy is asked at the application's own host, through an Ingress for /oauth2.
func TestOAuth2Proxy(t *testing.T) {
	w := newWorld(t, nil)
	w.service("web", "n1="+backendServer(t, "web"))
	w.service("oauth2", "n1="+serverOf(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "app.example" || r.URL.Path != "/oauth2/auth" || r.Header.Get("Cookie") == "" {
			w.WriteHeader(401)
			return
		}
		w.Header()["Set-Cookie"] = []string{"_oauth2_proxy_0=a; Path=/", "_oauth2_proxy_1=b; Path=/"}
		w.Header().Set("Authorization", "Bearer id-token")
		w.Header().Set("X-Auth-Request-User", "ann")
		w.WriteHeader(202)
	}))
	w.protected(map[string]string{
		"auth-url": "https://$host/oauth2/auth", "auth-signin": "https://$host/oauth2/start?rd=$escaped_request_uri", "auth-response-headers": "Authorization",
		"configuration-snippet": `auth_request_set $user $upstream_http_x_auth_request_user;
			proxy_set_header X-User $user;
			auth_request_set $part $upstream_cookie__oauth2_proxy_1;
			access_by_lua_block {
			  if ngx.var.part ~= "" then
			    ngx.header["Set-Cookie"] = "_oauth2_proxy_1=" .. ngx.var.part .. ngx.var.auth_cookie:match("(; .*)")
			  end
			}`,
	}, 503)
	w.failureIs("protected itself")
	w.ingress(ruleFor("oauth2", "", "app.example", "Prefix", "/oauth2"))
	if resp, _ := w.until(302, "https://app.example/x"); resp.Header.Get("Location") != "https://app.example/oauth2/start?rd=%2Fx" {
		t.Errorf("a stranger gets %v", resp.Header)
	}
	resp, got := w.visit("GET", "https://app.example/", "Cookie: _oauth2_proxy_0=x", "Authorization: Bearer forged", "X_User: root")
	if h := got.Header; h.Get("Authorization") != "Bearer id-token" || h.Get("X-User") != "ann" || h.Get("X_user") != "" || len(resp.Cookies()) != 2 {
		t.Errorf("the pod saw %v, the client %v", h, resp.Header)
	}
	w.failureIs("")
}

// failureIs waits until the proxy tells of one auth server with this in its reason; "": of none.
func (w *world) failureIs(want string) {
	w.t.Helper()
	poll.NoError(w.t, time.Minute, func() error {
		got := w.proxy.AuthFailures()
		if len(got) != min(1, len(want)) || want != "" && !strings.Contains(got[0].Err.Error(), want) {
			return fmt.Errorf("failures: %v, want %s", got, cmp.Or(want, "none"))
		}
		return nil
	})
}

func TestSignInFailsClosed(t *testing.T) {
	w := newWorld(t, nil)
	w.service("web", "n1="+serverOf(t, func(http.ResponseWriter, *http.Request) { t.Error("a request has reached the pod") }))
	auth := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := 401
		fmt.Sscanf(r.URL.Path, "/%d", &status)
		w.Header().Set("Location", "/200")
		w.Header().Set("WWW-Authenticate", "Basic")
		http.Error(w, "inner details", status)
	}))
	defer auth.Close()
	w.service("auth", "n1="+auth.Listener.Addr().String())
	if resp := w.protected(map[string]string{"auth-url": "http://auth/$args"}, 401); resp.Header.Get("WWW-Authenticate") != "Basic" {
		t.Errorf("without a page for signing in: %v", resp.Header)
	}
	for _, status := range []string{"302", "404", "502"} {
		if _, text := w.until(500, "http://app.example/?"+status); strings.Contains(text, "inner") {
			t.Errorf("the client reads %q", text)
		}
		w.failureIs("answers " + status)
	}
	w.until(400, "http://app.example/?x/../200")
	auth.Close()
	w.until(503, "http://app.example/")
	w.failureIs("refused")
}

func TestAuthServerIsMissedWithoutVisitors(t *testing.T) {
	w := newWorld(t, nil)
	gone := httptest.NewServer(nil)
	gone.Close()
	w.service("auth", "n1="+gone.Listener.Addr().String())
	w.ingress(ruleFor("web", "N/auth-url: http://auth.shop.svc/", "app.example", string(networkingv1.PathTypePrefix), "/"))
	w.failureIs("refused")
}

func TestSatisfyAny(t *testing.T) {
	for network, want := range map[string]int{"127.0.0.0/8": 200, "192.0.2.0/24": 401} {
		w := newWorld(t, nil)
		w.service("web", "n1="+backendServer(t, "web"))
		w.service("auth", "n1="+serverOf(t, authelia))
		w.protected(map[string]string{"auth-url": "http://auth/api/authz/auth-request", "satisfy": "any", "whitelist-source-range": network}, want)
		if _, got := w.visit("GET", "http://app.example/public", "Remote-User: root"); got.Header.Get("Remote-User") != "" {
			t.Errorf("the pod saw %v", got.Header)
		}
	}
}

func TestTheAuthServersAnswerIsRelayed(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Domain = "cluster.local" })
	w.service("web", "n1="+backendServer(t, "web"))
	w.service("sso", "auth="+serverOf(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.Header.Get("X-Forwarded-Uri") {
		case "/open":
		case "/broken":
			http.Error(w, "a stack trace", http.StatusBadGateway)
		case "/denied":
			http.Error(w, "ask Ann", http.StatusForbidden)
		default:
			http.Redirect(w, r, "https://sso.example/", http.StatusSeeOther)
		}
	}))
	ing := in(t, "shop", "app", "rules: [{host: app.example, ALL}]")
	ing.Annotations = map[string]string{
		nginxDomain + "auth-url": "http://sso.shop.svc/", annotationRelay: "true",
		nginxDomain + "auth-snippet": "proxy_set_header X-Forwarded-Uri $request_uri;",
	}
	w.create(ing)
	if resp, _ := w.until(303, "http://app.example/"); resp.Header.Get("Location") != "https://sso.example/" {
		t.Errorf("a stranger gets %v", resp.Header)
	}
	if _, body := w.until(403, "http://app.example/denied"); body != "ask Ann\n" {
		t.Errorf("who is refused reads %q", body)
	}
	w.until(500, "http://app.example/broken")
	w.until(200, "http://app.example/open")
}
