package annotations

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/agext/levenshtein"
)

const (
	nginx     = "nginx.ingress.kubernetes.io"
	ownDomain = "ingress.rookery.io"
)

// controllers are the domains of Ingress controllers' annotations, each with those below it.
var controllers = regexp.MustCompile(`(^|\.)(ingress\.kubernetes\.io|nginx\.(org|com)|f5\.com|haproxy\.(org|com)|haproxy-ingress\.github\.io|` +
	`konghq\.com|projectcontour\.io|contour\.heptio\.com|traefik\.io|apisix\.apache\.org|ingress\.cilium\.io|higress\.io|angie\.software|` +
	`pomerium\.io|bunkerweb\.io|router\.openshift\.io|networking\.gke\.io|ingress\.appscode\.com|ingress\.citrix\.com|ngrok\.com|ingress\.rookery\.io)$`)

// foreign splits a key that is for an Ingress controller. Of our own only those count that do not exist.
func foreign(key string) (domain, name string, ok bool) {
	domain, name, cut := strings.Cut(strings.ToLower(key), "/")
	switch {
	case !cut: // Traefik 1 had traefik.frontend.…
		return "", domain, strings.HasPrefix(domain, "traefik.")
	case domain == ownDomain:
		own := []string{"ssl-redirect", "timeout", "max-body-size", "backend-protocol", "auth-relay", "ignore-annotations"}
		return domain, name, !slices.Contains(own, name) && !strings.HasPrefix(name, "acme")
	}
	return domain, name, controllers.MatchString(domain) ||
		domain == "kubernetes.io" && name == "ingress.allow-http" || domain == "zalando.org" && strings.HasPrefix(name, "skipper-")
}

var (
	// guards are the names by which ingress-nginx keeps clients out.
	guards = regexp.MustCompile(`^(auth-(url|type|secret|tls-secret)|(white|allow|deny)list-source-range)$`)
	// restrictions are the names that select who may reach an Ingress, or what checks that.
	restrictions = regexp.MustCompile(`auth|jwt|oidc|saml|(allow|white)-?list|inbound-cidrs|middlewares|plugin|` +
		`polic(y|ies)|acl$|tls\.options|entry-?points|skipper-filter`)
	// authOptions only tune an authentication, which is enforced without them too.
	authOptions = regexp.MustCompile(`auth-(realm|secret-type|method|signin.*|response-headers|request-redirect|snippet|` +
		`proxy-set-headers|tls-(error-page|verify-depth|pass-cert.*))$`)
	// nearMiss is what a mistyped domain of a controller, or of ours, still has. Dashboards have annotations named auth-url too.
	nearMiss = regexp.MustCompile(`^$|ngin|ingres|rookery`)
)

// needsValue reports whether an empty value, as an unset Helm value leaves it, would lift a restriction.
func needsValue(name string) bool {
	optional := authOptions.MatchString(name) || harmless.MatchString(name) || lenient.MatchString(name)
	return restrictions.MatchString(name) && !optional
}

// mistyped looks at a key that is for no controller. If it was meant for one, the Ingress must not be open in silence.
func (r *reader) mistyped(key, value string) {
	domain, name := path.Split(strings.ToLower(key))
	switch {
	case value != "" && off(value) || !nearMiss.MatchString(domain):
	case guards.MatchString(name):
		r.refusals = append(r.refusals, fmt.Errorf("annotation %s: no controller has that domain; write %s/%s", key, nginx, name))
	case domain == "rookery.io/" && name == "acme":
		r.unserved = append(r.unserved, fmt.Errorf("annotation %s has no effect: write %s/%s", key, ownDomain, name))
	}
}

var (
	// harmless annotations tune what needs no tuning here, or ask for what is done anyway.
	harmless = regexp.MustCompile(`^(proxy-(buffer.*|busy-buffers-size|request-buffering|max-temp-file-size|http-version|connect-timeout|next-upstream.*)|` +
		`client-body-buffer-size|(request|response)-buffering|connect-timeout|` +
		`timeout-(connect|check|queue|tunnel|http-request|(http-)?keep-alive|client.*|server-fin)|` +
		`service-upstream|load-balance|lb-method|balance-algorithm|service\.(nativelb|nodeportlb)|num-retries|retries|retry-on|check(-http|-interval)?|` +
		`websocket-(services|routes)|enable-websocket|forwarded-for|preserve-trailing-slash|http2-push-preload|server-tokens|ingress\.class|` +
		`enable-(access-log|rewrite-log|opentracing|opentelemetry)|(opentracing|opentelemetry)-.*|router\.observability\..*|tags|` +
		`affinity-(mode|canary-behavior)|session-cookie-(change-on-failure|conditional-samesite-none|hash)|` +
		`auth-(cache-(key|duration)|keepalive.*|always-set-cookie)|(ssl-redirect|https-redirect-status)-code)$`)
	// lenient annotations have a word of the protective ones, and keep no client out.
	lenient = regexp.MustCompile(`^(cors-.*|(global-)?rate-limit.*|limit-.*|proxy-ssl-.*|` +
		`ssl-(ciphers|prefer-server-ciphers|passthrough|services|redirect-port|policy)|` +
		`router\.tls\.(certresolver|domains\..*)|tls-(minimum|maximum)-protocol-version|certificate-arn|server-(ca|crt)|custom-(headers|http-errors)|` +
		`canary.*|response-set-header|connection-proxy-header)$`)
	protective = regexp.MustCompile(`auth|allow|white|black|deny|block|restrict|access|acl|source|cidr|geo|waf|protect|modsec|owasp|secur|firewall|` +
		`middleware|plugin|filter|predicate|polic|snippet|config|^cr-|override|lua|jwt|oidc|saml|sso|login|sign|passw|secret|token|key|` +
		`tls|ssl|cert|client-c|verify|internal|private|header|method|condition|actions\.|^snis?$|^path$`)
)

// classify says what becomes of an annotation that is not served.
func classify(domain, name, value string) error {
	switch {
	case domain != ownDomain && harmless.MatchString(name):
		return nil
	case name == "preserve-host" || name == "service.passhostheader":
		if value == "true" {
			return nil
		}
		return unserved("pods always get the client's Host")
	case off(value):
		return nil
	case misspelt(name) != "":
		return fmt.Errorf("there is no such annotation; did you mean %s?", misspelt(name))
	case protective.MatchString(name) && !lenient.MatchString(name), name == "scheme" && value == "internal",
		strings.HasSuffix(domain, "pomerium.io"), strings.HasSuffix(domain, "bunkerweb.io"): // these exist to protect
		return errors.New("this may restrict access with another ingress controller, and is not supported here")
	case domain == ownDomain:
		return unserved("rookery has no such annotation")
	}
	return unserved("it belongs to another ingress controller, and is not supported here")
}

// misspelt is the name of a guard from which one differs by one letter, or by two that are swapped; "": there is none.
// Any two letters would be too many: HAProxy has path-type.
func misspelt(name string) string {
	letters := func(s string) []byte { return slices.Sorted(slices.Values([]byte(s))) }
	for _, guard := range []string{"auth-url", "auth-type", "auth-secret", "auth-tls-secret",
		"whitelist-source-range", "allowlist-source-range", "denylist-source-range"} {
		if d := levenshtein.Distance(name, guard, nil); d == 1 || d == 2 && slices.Equal(letters(name), letters(guard)) {
			return guard
		}
	}
	return ""
}

// CertManager returns a note if the annotations ask cert-manager for a certificate and not also us; else "". It is no
// fault, since cert-manager may be installed.
func CertManager(given map[string]string) string {
	for _, key := range []string{"cert-manager.io/cluster-issuer", "cert-manager.io/issuer", "kubernetes.io/tls-acme"} {
		if !off(given[key]) && given[ownDomain+"/acme"] != "true" && !slices.Contains(list(given[Ignore]), key) {
			return "annotation " + key + " has an effect only if cert-manager is installed; without it, set " + ownDomain + `/acme: "true"`
		}
	}
	return ""
}

var onServices = regexp.MustCompile(`^(traefik\.ingress\.kubernetes\.io/service\.|traefik\.[^/]*$|` +
	`(ingress\.kubernetes\.io|haproxy\.(org|com)|haproxy-ingress\.github\.io|konghq\.com|projectcontour\.io)/|` +
	`traefik\.ingress\.kubernetes\.io/(affinity|session-cookie-name)$)`)

// Misplaced names the annotations of a Service that would protect an Ingress, and do nothing there.
func Misplaced(service map[string]string) (all []error) {
	for _, key := range slices.Sorted(maps.Keys(service)) {
		if name, ok := strings.CutPrefix(key, nginx+"/"); ok && guards.MatchString(name) {
			all = append(all, fmt.Errorf("annotation %s protects nothing on a Service: move it to the Ingress", key))
		}
	}
	return all
}

// WithService returns the annotations of an Ingress with those of a Service over them that controllers read on Services;
// nil if it has none. port has the name and the number of the Service's port.
func WithService(ingress, service map[string]string, port ...string) (merged map[string]string) {
	for key, value := range service {
		if !onServices.MatchString(key) || slices.Contains(list(service[Ignore]), key) {
			continue
		}
		if strings.Contains(key, "/upstream-protocol.") && !slices.ContainsFunc(list(value), func(p string) bool { return slices.Contains(port, p) }) {
			continue // Contour's, for other ports
		}
		if merged == nil {
			merged = map[string]string{}
			maps.Copy(merged, ingress)
		}
		merged[key] = value
	}
	return merged
}
