package annotations

import (
	"fmt"
	"strings"
	"testing"
)

// Each line is what becomes of an annotation, the annotation, and its value.
const fates = `
refused traefik.ingress.kubernetes.io/router.tls.options default-mtls@kubernetescrd
refused traefik.ingress.kubernetes.io/router.entrypoints lan
refused traefik.ingress.kubernetes.io/service.middlewares default-auth@kubernetescrd
refused traefik.frontend.auth.basic ann:x
refused haproxy.org/backend-config-snippet http-request deny unless { src 192.168.9.0/24 }
refused haproxy.com/route-acl src 10.0.0.0/8
refused haproxy.org/cr-backend default/strict
refused haproxy.org/request-set-header Remote-User nobody
refused haproxy-ingress.github.io/config-backend http-request deny
refused haproxy-ingress.github.io/oauth oauth2_proxy
refused konghq.com/plugins key-auth
refused konghq.com/methods GET
refused konghq.com/headers.x-key 1
refused nginx.com/jwt-key key
refused nginx.org/basic-auth-secret users
refused nginx.org/location-snippets deny all;
refused appprotect.f5.com/app-protect-enable True
refused ingress.pomerium.io/anything x
refused zalando.org/skipper-filter oauthTokeninfoAnyScope("a")
refused alb.ingress.kubernetes.io/scheme internal
refused ingress.rookery.io/auth-url http://auth/
refused N/auth-tls-verify-client on
refused N/auth-proxy-set-headers shop/headers
refused N/auth-signin https://auth.example
refused N/auth-url ftp://auth/
refused N/auth-url http://auth$request_uri
refused N/auth-url http://$http_x_auth/check
refused N/auth-url http://ann@auth/
refused N/auth-url http://auth:0/
refused N/auth-url http://auth/$nothing
refused N/auth-snippet if ($request_method = OPTIONS) { return 200; }
refused N/configuration-snippet access_by_lua_block { ngx.exit(403) }
refused N/configuration-snippet if ($cookie_a = "") { return 302 /login; }
refused N/configuration-snippet add_header A "#"; deny all;
refused N/configuration-snippet add_header A b#c; deny all;
refused N/configuration-snippet include /etc/nginx/guard.conf;
refused N/server-snippet location /metrics { return 503; }
refused N/server-snippet rewrite ^/admin / redirect;
refused N/server-snippet ssl_verify_client on;
told N/configuration-snippet more_set_headers "X-Frame-Options: deny; x";
refused N/auht-url http://auth/
refused N/aut-type basic
told haproxy-ingress.github.io/path-type prefix
told N/enable-cors true
told N/limit-rps 5
told N/canary true
told N/app-root /app
told N/ssl-passthrough true
told N/backend-protocol FCGI
told N/proxy-read-timeout long
told N/proxy-body-size 99999999999999g
told N/affinity ip
told N/session-cookie-name a;b
told N/of-the-next-version 1
told konghq.com/strip-path true
told traefik.ingress.kubernetes.io/router.tls.certresolver letsencrypt
told traefik.ingress.kubernetes.io/service.passhostheader false
told ingress.rookery.io/timeuot 5m
quiet N/proxy-buffering off
quiet N/proxy-connect-timeout 30
quiet N/enable-cors false
quiet N/auth-cache-key $remote_user
quiet N/configuration-snippet proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection "upgrade";
quiet nginx.org/websocket-services web
quiet ingress.rookery.io/acme true
quiet meta.helm.sh/release-name auth
quiet gethomepage.dev/widget.key secret
`

func TestFates(t *testing.T) {
	for line := range strings.Lines(strings.TrimSpace(fates)) {
		parts := strings.SplitN(strings.TrimSpace(line), " ", 3)
		key := strings.Replace(parts[1], "N/", nginx+"/", 1)
		given := map[string]string{key: parts[2]}
		_, refusals := Read("shop", given)
		got, said := "quiet", append(refusals, Unserved("shop", given)...)
		if len(refusals) > 0 {
			got = "refused"
		} else if len(said) > 0 {
			got = "told"
		}
		if _, name, _ := strings.Cut(key, "/"); got != parts[0] || got != "quiet" && !strings.Contains(fmt.Sprint(said), name) {
			t.Errorf("%s: %s %v", strings.TrimSpace(line), got, said)
		}
		given[Ignore] = "a/b, " + key
		if _, refusals := Read("shop", given); len(refusals)+len(Unserved("shop", given)) > 0 {
			t.Errorf("%s is not ignored on request", key)
		}
	}
}

func TestEmptyRestrictionIsRefused(t *testing.T) {
	const traefik = "traefik.ingress.kubernetes.io/"
	for _, key := range []string{
		nginx + "/auth-url", nginx + "/auth-type", nginx + "/auth-secret", nginx + "/auth-tls-secret",
		nginx + "/whitelist-source-range", "haproxy.org/allow-list", "alb.ingress.kubernetes.io/inbound-cidrs",
		traefik + "router.middlewares", traefik + "router.tls.options", traefik + "router.entrypoints",
		"konghq.com/plugins", "nginx.com/jwt-key", "nginx.org/basic-auth-secret", "haproxy-ingress.github.io/oauth",
		"nginx.ingress.k8s.io/auth-url",
	} {
		for _, value := range []string{"", " ", ","} {
			if _, refusals := Read("shop", map[string]string{key: value}); !strings.Contains(fmt.Sprint(refusals), key) {
				t.Errorf("%s=%q: refusals are %v", key, value, refusals)
			}
		}
	}
	for _, name := range []string{
		"auth-signin", "auth-realm", "auth-response-headers", "auth-cache-key", "denylist-source-range",
		"limit-whitelist", "configuration-snippet", "ssl-redirect",
	} {
		if _, refusals := Read("shop", map[string]string{nginx + "/" + name: ""}); len(refusals) > 0 {
			t.Errorf("an empty %s lifts no restriction, but is refused: %v", name, refusals)
		}
	}
}

func TestCertManager(t *testing.T) {
	given := map[string]string{"cert-manager.io/cluster-issuer": "letsencrypt"}
	if !strings.Contains(CertManager(given), "ingress.rookery.io/acme") {
		t.Errorf("got %q", CertManager(given))
	}
	if given["ingress.rookery.io/acme"] = "true"; CertManager(given) != "" {
		t.Errorf("with our own annotation: %q", CertManager(given))
	}
}

func TestWithService(t *testing.T) {
	service := map[string]string{nginx + "/auth-type": "basic", "projectcontour.io/upstream-protocol.tls": "443,admin"}
	if got := WithService(nil, service, "http", "80"); got != nil {
		t.Errorf("ingress-nginx reads no Service, and Contour's is for other ports: %v", got)
	}
	if got, _ := Read("shop", WithService(nil, service, "admin", "8443")); got.Protocol != "https" {
		t.Errorf("got %+v", got)
	}
}

func TestSignInPageWithoutSchemeIsToldOf(t *testing.T) {
	for page, told := range map[string]bool{
		"auth.home.arpa": true, "auth.home.arpa/?rd=https://a": true, "https://auth.home.arpa": false, "/login": false, "$scheme://$host/in": false,
	} {
		if got := Unserved("shop", map[string]string{nginx + "/auth-url": "http://auth", nginx + "/auth-signin": page}); (len(got) > 0) != told {
			t.Errorf("%s: %v", page, got)
		}
	}
}

func TestSignInPage(t *testing.T) {
	const back = "<scheme>://<http_host><escaped_request_uri>"
	for _, tt := range []struct{ page, param, want string }{
		{"https://auth.example", "", "https://auth.example?rd=" + back},
		{"https://auth.example?rm=$request_method", "", "https://auth.example?rm=<request_method>&rd=" + back},
		{"https://${host}/start?rd=$escaped_request_uri", "", "https://<host>/start?rd=<escaped_request_uri>"},
		{"/login?rd=x", "next", "/login?rd=x&next=" + back},
	} {
		got, errs := Read("shop", map[string]string{
			nginx + "/auth-url": "http://auth", nginx + "/auth-signin": tt.page, nginx + "/auth-signin-redirect-param": tt.param,
		})
		if len(errs) > 0 {
			t.Fatal(errs)
		}
		if page := got.Auth.SignIn.Expand(func(name string) string { return "<" + name + ">" }); page != tt.want {
			t.Errorf("%s: %s, want %s", tt.page, page, tt.want)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(`proxy_set_header A "${host}\`)
	f.Add("}} ' $ ${ ;")
	f.Fuzz(func(_ *testing.T, value string) {
		for _, name := range []string{"auth-url", "auth-signin", "auth-snippet", "configuration-snippet", "auth-response-headers", "proxy-read-timeout"} {
			Read("shop", map[string]string{nginx + "/auth-url": "http://auth", nginx + "/" + name: value})
		}
	})
}

func TestMistypedDomainDoesNotOpen(t *testing.T) {
	for key, refused := range map[string]bool{
		"nginx.ingress.kubernets.io/auth-url": true, "nginx.ingress.k8s.io/auth-type": true, "nginx.kubernetes.io/whitelist-source-range": true,
		"auth-url": true, "rookery.io/auth-url": true, "dashboard.example.com/auth-url": false, "note": false,
	} {
		if _, errs := Read("shop", map[string]string{key: "x"}); (len(errs) > 0) != refused {
			t.Errorf("%s: %v", key, errs)
		}
	}
}

func TestMisplaced(t *testing.T) {
	if errs := Misplaced(map[string]string{nginx + "/auth-url": "x", nginx + "/proxy-buffering": "on", "note": "x"}); len(errs) != 1 {
		t.Error(errs)
	}
}
