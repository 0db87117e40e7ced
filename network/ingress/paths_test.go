package ingress

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
)

const nginxDomain = "nginx.ingress.kubernetes.io/"

// ruleFor is an Ingress with one path, which leads to the Service of the Ingress's name. N/ is ingress-nginx's domain.
func ruleFor(name, annotations, host, kind, path string) string {
	return fmt.Sprintf(`{metadata: {name: %s, annotations: {%s}}, spec: {rules: [{host: %q, http: {paths: [
		{path: %q, pathType: %s, backend: {service: {name: %[1]s, port: {number: 80}}}}]}}]}}`,
		name, strings.ReplaceAll(annotations, "N/", nginxDomain), host, path, kind)
}

func TestProtectedPathsAreNotEvaded(t *testing.T) {
	const password, specific = "N/auth-type: basic, N/auth-secret: users", "ImplementationSpecific"
	open := ruleFor("open", "", "a.example", "Prefix", "/")
	regex := ruleFor("other", `N/use-regex: "true"`, "a.example", specific, "/v[0-9]")
	for _, tt := range []struct {
		kind, path, beside string
		guarded, free      string
	}{
		{specific, "/admin", open,
			"/admin /admin.php /administrator /admin/x //admin /./admin /%2fadmin /x/..%2fadmin /%61dmin.php /admin;x /admin/../x /admin/..%2fx",
			"/ /adm /Admin /x/admin"},
		{specific, "/admin/", open, "/admin /admin/x", "/admin.php"},
		{specific, "/a.b", open, "/a.bc", "/axb"},
		{"Prefix", "/admin", open, "/admin //admin/ /admin%2fx /admin/%2e%2e/x", "/admin.php"},
		{"Exact", "/admin/", open, "/admin/ /admin/. /admin/x/..", "/admin /admin/x"},
		{specific, "/admin", open + "\n---\n" + regex, "/ADMIN /Admin.php", "/adm"},
		{"Prefix", "/admin", open + "\n---\n" + regex, "/ADMIN/x /admin.php", "/adm"},
		{"Exact", "/admin", open + "\n---\n" + regex, "/ADMIN", "/admin/x"},
	} {
		table, _ := tableFor(t, tt.beside+"\n---\n"+ruleFor("guarded", password, "a.example", tt.kind, tt.path))
		for want, paths := range map[string]string{"guarded": tt.guarded, "open": tt.free} {
			for _, path := range strings.Fields(paths) {
				u, err := url.ParseRequestURI(path)
				must(t, err)
				if r, _ := table.match("a.example", ask{path: u.Path}); r == nil || r.backend.service != want {
					t.Errorf("%s %s: %s is not %s", tt.kind, tt.path, path, want)
				}
			}
		}
	}
	table, problems := tableFor(t, open+"\n---\n"+ruleFor("guarded", password+`, N/use-regex: "true"`, "a.example", specific, "/admin(?!/public)"))
	if r, _ := table.match("a.example", ask{path: "/admin/x"}); !r.options.guard.refused || len(problems) != 1 {
		t.Errorf("a protected expression that cannot be read leads to %s: %v", r.backend.service, problems)
	}
}

func TestTimeoutsOfOthers(t *testing.T) {
	for annotations, want := range map[string]time.Duration{
		`N/proxy-read-timeout: "600"`:                                  10 * time.Minute,
		`N/proxy-read-timeout: "5", N/proxy-send-timeout: "600"`:       5 * time.Second,
		`N/proxy-send-timeout: "5"`:                                    time.Minute,
		`N/proxy-read-timeout: "600", ingress.rookery.io/timeout: 20s`: 20 * time.Second,
	} {
		ing := ingresses(t, ruleFor("web", annotations, "", string(networkingv1.PathTypePrefix), "/"))[0]
		if o, errs := parseOptions(ing, options{timeout: time.Minute}); o.timeout != want || len(errs) > 0 {
			t.Errorf("%s: %v, want %v (%v)", annotations, o.timeout, want, errs)
		}
	}
}
