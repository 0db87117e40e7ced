package annotations

import (
	"fmt"
	"net/http"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestRead(t *testing.T) {
	const nginx, traefik, haproxy = "nginx.ingress.kubernetes.io/", "traefik.ingress.kubernetes.io/", "haproxy.org/"
	nets := func(texts ...string) (out []netip.Prefix) {
		for _, text := range texts {
			out = append(out, netip.MustParsePrefix(text))
		}
		return out
	}
	for _, tt := range []struct {
		name    string
		given   map[string]string
		want    Wants
		refused string // what the reasons have; "": it is served
	}{
		{"nothing", map[string]string{"cert-manager.io/cluster-issuer": "x", "ingress.rookery.io/timeout": "5m"}, Wants{}, ""},
		{"a password", map[string]string{nginx + "auth-type": "basic", nginx + "auth-secret": "users", nginx + "auth-realm": "Home"},
			Wants{Users: Users{Secret: "users", Realm: "Home"}}, ""},
		{"a map of users", map[string]string{nginx + "auth-type": "basic", nginx + "auth-secret": "shop/users", nginx + "auth-secret-type": "auth-map"},
			Wants{Users: Users{Secret: "users", Map: true}}, ""},
		{"HAProxy's users", map[string]string{haproxy + "auth-type": "basic-auth", haproxy + "auth-secret": "users"}, Wants{Users: Users{Secret: "users", Map: true}}, ""},
		{"a Secret of others", map[string]string{nginx + "auth-type": "basic", nginx + "auth-secret": "bank/users"}, Wants{Users: Users{Secret: "users"}}, "own namespace"},
		{"no Secret", map[string]string{nginx + "auth-type": "basic"}, Wants{}, "none (auth-secret)"},
		{"digest", map[string]string{nginx + "auth-type": "digest", nginx + "auth-secret": "users"}, Wants{Users: Users{Secret: "users"}}, `"digest" is not supported`},
		{"networks", map[string]string{nginx + "whitelist-source-range": "10.0.0.0/8, 192.168.1.7", nginx + "denylist-source-range": "10.1.2.3/16"},
			Wants{Allow: nets("10.0.0.0/8", "192.168.1.7/32"), Deny: nets("10.1.0.0/16")}, ""},
		{"no network", map[string]string{haproxy + "allow-list": "patterns/office"}, Wants{}, "not a network"},
		{"nginx's rewrite", map[string]string{nginx + "rewrite-target": "/$2", nginx + "use-regex": "true"}, Wants{Rewrite: Rewrite{To: "/$2", Regex: true}}, ""},
		{"Traefik's rewrite", map[string]string{traefik + "rule-type": "PathPrefixStrip"}, Wants{Rewrite: Rewrite{To: "/", Prefix: true}}, ""},
		{"TLS alone", map[string]string{traefik + "router.entrypoints": "websecure", traefik + "router.tls": "true"}, Wants{TLS: true}, ""},
		{"also without TLS", map[string]string{traefik + "router.entrypoints": "web, websecure", nginx + "ssl-redirect": "false"}, Wants{Plain: true}, ""},
		{"gRPC", map[string]string{nginx + "backend-protocol": "GRPC"}, Wants{Protocol: "h2c"}, ""},
		{"a middleware", map[string]string{traefik + "router.middlewares": "default-auth@kubernetescrd"}, Wants{}, "router.middlewares: this may restrict access"},
		{"HAProxy asks somebody else", map[string]string{"haproxy-ingress.github.io/auth-url": "svc://auth:80"}, Wants{}, "auth-url: this may restrict access"},
		{"turned off", map[string]string{nginx + "enable-modsecurity": "false", nginx + "auth-type": "none"}, Wants{}, ""},
		{"what only has such words", map[string]string{nginx + "cors-allow-origin": "*", nginx + "limit-whitelist": "10.0.0.0/8", nginx + "proxy-buffer-size": "8k"}, Wants{}, ""},
		{"nginx's limits", map[string]string{nginx + "proxy-read-timeout": "3600", nginx + "proxy-send-timeout": "1d", nginx + "proxy-body-size": "8m"},
			Wants{Timeout: new(time.Hour), SendTimeout: new(24 * time.Hour), MaxBody: new(int64(8 << 20))}, ""},
		{"HAProxy counts milliseconds", map[string]string{haproxy + "timeout-server": "90000"}, Wants{Timeout: new(90 * time.Second)}, ""},
		{"Contour waits for ever", map[string]string{"projectcontour.io/response-timeout": "infinity"}, Wants{Timeout: new(time.Duration)}, ""},
		{"Traefik's scheme", map[string]string{traefik + "service.serversScheme": "https"}, Wants{Protocol: "https"}, ""},
		{"nginx's cookie", map[string]string{nginx + "affinity": "cookie", nginx + "session-cookie-max-age": "60", nginx + "session-cookie-samesite": "Lax"},
			Wants{Cookie: &Cookie{Name: "INGRESSCOOKIE", MaxAge: 60, HTTPOnly: true, SecureByTLS: true, SameSite: http.SameSiteLaxMode}}, ""},
		{"Traefik's cookie", map[string]string{traefik + "service.sticky.cookie": "true", traefik + "service.sticky.cookie.name": "pod"},
			Wants{Cookie: &Cookie{Name: "pod", Path: "/"}}, ""},
		{"a snippet that protects", map[string]string{nginx + "configuration-snippet": "add_header X-A b;\nif ($http_x) {\n  return 403;\n}"}, Wants{}, `"return" may restrict`},
		{"one that does not", map[string]string{nginx + "server-snippet": "# deny all;\nadd_header Access-Control-Allow-Origin *; return 301 /new;"}, Wants{}, ""},
	} {
		got, errs := Read("shop", tt.given)
		if !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: %+v, want %+v", tt.name, got, tt.want)
		}
		if said := fmt.Sprint(errs); (len(errs) > 0) != (tt.refused != "") || !strings.Contains(said, tt.refused) {
			t.Errorf("%s: refused with %s, want %q", tt.name, said, tt.refused)
		}
	}
}
