package ingress

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestRewrite(t *testing.T) {
	const nginx = "nginx.ingress.kubernetes.io/"
	for _, tt := range []struct{ annotations, path, request, want string }{
		{nginx + "rewrite-target: /$2", "/app(/|$)(.*)", "/app/a/b?c=d", "/a/b?c=d"},
		{nginx + "rewrite-target: /$2", "/app(/|$)(.*)", "/APP", "/"},
		{nginx + "rewrite-target: /$2", "/app(/|$)(.*)", "/apple", ""},
		{nginx + "rewrite-target: \"/new?x=1\"", "/old", "/old/deep?c=d", "/new?x=1&c=d"},
		{nginx + "rewrite-target: /$1", "/user/(.+)", "/user/a%20b/../c", "/c"},
		{nginx + "rewrite-target: /x$1", "/", "/a", "/x"}, // no expression, no groups
		{nginx + "use-regex: \"true\"", "/a|/b", "/c/b", ""},
		{nginx + "use-regex: \"true\"", "/v[0-9]+/.*", "/v12/x", "/v12/x"},
		{"traefik.ingress.kubernetes.io/rule-type: PathPrefixStrip", "/app", "/app/a/b", "/a/b"},
		{"traefik.ingress.kubernetes.io/rule-type: PathPrefixStrip", "/app", "/app", "/"},
		{"ingress.kubernetes.io/rewrite-target: /base", "/app/", "/app/a", "/base/a"},
	} {
		table, problems := tableFor(t, "metadata: {name: a, annotations: {"+tt.annotations+"}}\nspec:\n  rules: [{http: {paths: [{path: \""+tt.path+"\", pathType: ImplementationSpecific, backend: {service: {name: web}}}]}}]")
		u, err := url.Parse(tt.request)
		must(t, err)
		route, _ := table.match("", ask{path: u.Path})
		got := ""
		if route != nil {
			route.rewrite(u)
			got = u.String()
		}
		if got != tt.want || len(problems) > 0 {
			t.Errorf("%s, path %s: %s becomes %q, want %q (%v)", tt.annotations, tt.path, tt.request, got, tt.want, problems)
		}
	}
}

func TestGuard(t *testing.T) {
	const (
		nginx = "nginx.ingress.kubernetes.io/"
		asks  = nginx + "auth-type: basic, " + nginx + "auth-secret: "
	)
	secret := func(name string, data map[string]string) *passwords {
		s := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, ResourceVersion: "1"}, Data: map[string][]byte{}}
		for k, v := range data {
			s.Data[k] = []byte(v)
		}
		return parsePasswords(s, name == "map")
	}
	// The password is "secret", by `openssl passwd -apr1`, and by SHA-1 as `htpasswd -s` has it.
	const md5, sha = "$apr1$salt1234$G61s9lpZAELkzUFCbj/53/", "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="
	known := map[login]*passwords{
		{certRef{"shop", "file"}, false}:  secret("file", map[string]string{"auth": "ann:" + md5 + "\nbob:" + sha + "\n"}),
		{certRef{"shop", "saved"}, false}: secret("saved", map[string]string{"auth": "\ufeffann:" + md5 + "\r\n"}),
		{certRef{"shop", "map"}, true}:    secret("map", map[string]string{"ann": sha}),
		{certRef{"shop", "plain"}, false}: secret("plain", map[string]string{"auth": "ann:secret"}),
		{certRef{"shop", "empty"}, false}: secret("empty", nil),
	}
	for _, tt := range []struct {
		annotations, client, login string
		want                       int
	}{
		{"", "192.0.2.1", "", 200},
		{nginx + "whitelist-source-range: 192.0.2.0/24", "192.0.2.1", "", 200},
		{nginx + "whitelist-source-range: 192.0.2.0/24", "198.51.100.1", "", 403},
		{nginx + "whitelist-source-range: 192.0.2.0/24", "unix", "", 403},
		{nginx + `whitelist-source-range: ""`, "192.0.2.1", "", 503},
		{nginx + `auth-url: ""`, "192.0.2.1", "", 503},
		{nginx + "denylist-source-range: 192.0.2.1", "192.0.2.1", "", 403},
		{nginx + "denylist-source-range: 192.0.2.1", "192.0.2.2", "", 200},
		{asks + "file", "192.0.2.1", "", 401},
		{asks + "file", "192.0.2.1", "ann:secret", 200},
		{asks + "saved", "192.0.2.1", "ann:secret", 200},
		{asks + "file", "192.0.2.1", "bob:secret", 200},
		{asks + "file", "192.0.2.1", "ann:Secret", 401},
		{asks + "file", "192.0.2.1", "eve:secret", 401},
		{asks + "map, " + nginx + "auth-secret-type: auth-map", "192.0.2.1", "ann:secret", 200},
		{asks + "plain", "192.0.2.1", "ann:secret", 503},
		{asks + "empty", "192.0.2.1", "ann:secret", 503},
		{asks + "none", "192.0.2.1", "ann:secret", 503},
		{nginx + "auth-tls-secret: shop/ca", "192.0.2.1", "", 503},
	} {
		table, _ := tableFor(t, "metadata: {name: a, annotations: {"+tt.annotations+"}}\nspec: {defaultBackend: {service: {name: web}}}")
		for range 2 { // the second time from memory
			r, w := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
			if user, password, ok := strings.Cut(tt.login, ":"); ok {
				r.SetBasicAuth(user, password)
			}
			table.fallbacks[0].options.guard.answer(w, r, tt.client, known)
			if w.Code != tt.want {
				t.Errorf("%s: %s from %s gets %d, want %d: %s", tt.annotations, tt.login, tt.client, w.Code, tt.want, w.Body)
			}
		}
	}
}
