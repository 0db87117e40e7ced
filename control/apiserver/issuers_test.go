package apiserver_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	jose "gopkg.in/go-jose/go-jose.v2"
	"gopkg.in/go-jose/go-jose.v2/jwt"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Authelia has the claims of scopes at its UserInfo endpoint only. authentik has them in the ID token too, with
// email_verified false.
func TestDefaultsOfIssuers(t *testing.T) {
	jane := func(key string, value any) map[string]any {
		claims := map[string]any{"sub": "jane", "preferred_username": "j", "email": "j@example.com", "email_verified": true, "groups": []string{"devs"}}
		maps.Copy(claims, map[string]any{key: value})
		return claims
	}
	minimal, unverified := map[string]any{"groups": nil}, jane("email_verified", false)
	for name, tt := range map[string]struct {
		claim            string
		allow            bool
		token, info      map[string]any
		console, kubectl string // the user, or a part of the refusal
	}{
		"Authelia":                  {"email", false, minimal, jane("name", "J"), "oidc:j@example.com [oidc:devs", "claims_policy"},
		"Authelia, by name":         {"preferred_username", false, minimal, jane("name", "J"), "oidc:j [oidc:devs", "preferred_username and groups"},
		"UserInfo of another":       {"email", false, minimal, jane("sub", "bob"), "a different user", "claims_policy"},
		"UserInfo fails":            {"email", false, minimal, nil, "UserInfo endpoint failed", "claims_policy"},
		"unverified at UserInfo":    {"email", false, minimal, unverified, "oidc-allow-unverified-email", "claims_policy"},
		"authentik":                 {"email", false, unverified, unverified, "oidc-allow-unverified-email", "oidc-allow-unverified-email"},
		"authentik, allowed":        {"email", true, unverified, nil, "oidc:j@example.com [oidc:devs", "oidc:j@example.com [oidc:devs"},
		"authentik, by name":        {"preferred_username", false, unverified, nil, "oidc:j [oidc:devs", "oidc:j [oidc:devs"},
		"UserInfo replaces nothing": {"email", false, jane("groups", nil), jane("email", "boss@example.com"), "oidc:j@example.com [oidc:devs", "oidc:j@example.com [system"},
	} {
		t.Run(name, func(t *testing.T) {
			is := serveIssuer(t)
			is.desk.says, is.desk.info = tt.token, tt.info
			o := is.settings()
			o.ClientSecret, o.UsernameClaim, o.AllowUnverifiedEmail = deskSecret, tt.claim, tt.allow
			peer, b := start(t, raftstore.NewMemory(), trusting(o)).listen(t), newBrowser(t)
			who := func(token string) string {
				me, err := whoami(t.Context(), bearer(t, peer, token))
				if err != nil {
					return err.Error()
				}
				return fmt.Sprint(me.Username, " ", me.Groups)
			}
			session, got := b.post(t, peer.Host+apiserver.SignInPath+"/answer", b.goThere(t, peer.Host))
			if got == "" {
				got = who(session["token"])
			}
			if !strings.Contains(got, tt.console) {
				t.Errorf("the console: %q, want %q", got, tt.console)
			}
			if got := who(is.token(t, is.key, "1", tt.token)); !strings.Contains(got, tt.kubectl) {
				t.Errorf("kubectl: %q, want %q", got, tt.kubectl)
			}
		})
	}
}

// authentik signs with the client's secret if its provider has no signing key.
func TestSymmetricSignatureNamesTheCure(t *testing.T) {
	is := serveIssuer(t)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(deskSecret)}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(jwt.Claims{Issuer: is.URL, Subject: "jane"}).CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	peer := start(t, raftstore.NewMemory(), trusting(is.settings())).listen(t)
	if _, err := whoami(t.Context(), bearer(t, peer, token)); !strings.Contains(fmt.Sprint(err), "Signing Key") {
		t.Error(err)
	}
}

// A cluster of an earlier version gets the roles when a peer of this one leads.
func TestRolesCoverSnapshotsAndRoutes(t *testing.T) {
	p := start(t, raftstore.NewMemory())
	roles := p.admin.RbacV1().ClusterRoles()
	if err := roles.Delete(t.Context(), "system:rookery:aggregate-to-edit", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := p.Bootstrap(t.Context()); err != nil {
		t.Fatal(err)
	}
	for role, verb := range map[string]string{"view": "list", "edit": "create"} {
		parts, err := roles.List(t.Context(), metav1.ListOptions{LabelSelector: "rbac.authorization.k8s.io/aggregate-to-" + role})
		if err != nil {
			t.Fatal(err)
		}
		for _, resource := range []string{"volumesnapshots", "httproutes", "grpcroutes", "tlsroutes"} {
			grants := func(r rbacv1.PolicyRule) bool {
				return slices.Contains(r.Resources, resource) && slices.Contains(r.Verbs, verb)
			}
			if !slices.ContainsFunc(parts.Items, func(part rbacv1.ClusterRole) bool { return slices.ContainsFunc(part.Rules, grants) }) {
				t.Errorf("%s cannot %s %s", role, verb, resource)
			}
		}
	}
}
