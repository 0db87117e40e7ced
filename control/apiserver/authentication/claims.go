package authentication

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apiserver/pkg/authentication/user"
)

// Claims are what an issuer says of a user, in an ID token or at its UserInfo endpoint.
type Claims map[string]json.RawMessage

// ClaimError says why a token of the issuer names no user here, and what an administrator can do about it. It may be
// shown to whoever has the token.
type ClaimError string

func (e ClaimError) Error() string { return string(e) }

func claimErrorf(format string, args ...any) error { return ClaimError(fmt.Sprintf(format, args...)) }

func (c Claims) has(name string) bool { return c[name] != nil && string(c[name]) != "null" }

// text is "" for a claim that is absent or no string.
func (c Claims) text(name string) (s string) {
	if json.Unmarshal(c[name], &s) != nil {
		return ""
	}
	return s
}

// lacking are the claims that the settings name and c does not have.
func (o OIDC) lacking(c Claims) []string {
	names := append([]string{o.UsernameClaim, o.GroupsClaim}, slices.Sorted(maps.Keys(o.RequiredClaims))...)
	return slices.DeleteFunc(names, func(name string) bool { return name == "" || c.has(name) })
}

// complete adds to the claims of an ID token those of the UserInfo endpoint that it lacks.
func (o OIDC) complete(token, info Claims) (Claims, error) {
	if sub := token.text("sub"); sub == "" || sub != info.text("sub") { // OpenID Connect Core 1.0, section 5.3.2
		return nil, ClaimError("the issuer's UserInfo endpoint names a different user than its token: sign in again")
	}
	all := maps.Clone(token)
	for _, name := range o.lacking(token) {
		all[name] = info[name]
		if name == "email" && info.has("email_verified") {
			all["email_verified"] = info["email_verified"]
		}
	}
	return all, nil
}

// user maps verified claims to a user, as kube-apiserver does. groups have their prefix; nil: those of c.
func (o OIDC) user(c Claims, groups []string) (user.Info, error) {
	name, err := o.username(c)
	if err != nil {
		return nil, err
	}
	for _, claim := range slices.Sorted(maps.Keys(o.RequiredClaims)) {
		if want := o.RequiredClaims[claim]; !c.has(claim) || c.text(claim) != want {
			return nil, claimErrorf("your token lacks the claim %s=%s, which oidc-required-claim requires", claim, want)
		}
	}
	if groups == nil {
		if groups, err = o.groups(c); err != nil {
			return nil, err
		}
	}
	// An issuer makes neither administrators of all, nor peers, nor service accounts.
	for _, name := range append([]string{name}, groups...) {
		if strings.HasPrefix(name, "system:") {
			return nil, claimErrorf("the issuer's token names %q: names that begin with system: are reserved; "+
				"set oidc-username-prefix or oidc-groups-prefix", name)
		}
	}
	return &user.DefaultInfo{Name: name, Groups: groups}, nil
}

func (o OIDC) username(c Claims) (string, error) {
	name := c.text(o.UsernameClaim)
	switch {
	case !c.has(o.UsernameClaim):
		return "", claimErrorf("the issuer does not send the claim %q. Ask for the scope that has it (oidc-scopes; "+
			"kubelogin: --oidc-extra-scope), have the issuer put %s into the ID token (Authelia: a claims_policy for this client), "+
			"or set oidc-username-claim to one of %s",
			o.UsernameClaim, strings.Join(o.lacking(c), " and "), strings.Join(c.names(), ", "))
	case name == "":
		return "", claimErrorf("the issuer's token has no user name: its claim %q is empty or not a string; "+
			"fill it in at the issuer, or change oidc-username-claim", o.UsernameClaim)
	case o.UsernameClaim == "email" && !o.AllowUnverifiedEmail && c["email_verified"] != nil && string(c["email_verified"]) != "true":
		return "", claimErrorf("the issuer has not verified the address %q (authentik verifies none by default). "+
			"Have it send email_verified: true, or set `oidc-username-claim: preferred_username`; "+
			"if users cannot change their addresses there, `oidc-allow-unverified-email: true` will do", name)
	}
	return o.UsernamePrefix + name, nil
}

// names are the claims that may name a user.
func (c Claims) names() []string {
	return slices.DeleteFunc([]string{"sub", "preferred_username", "email"}, func(name string) bool { return c.text(name) == "" })
}

func (o OIDC) groups(c Claims) (groups []string, _ error) {
	if o.GroupsClaim == "" || !c.has(o.GroupsClaim) {
		return nil, nil
	}
	if one := c.text(o.GroupsClaim); one != "" {
		groups = []string{one}
	} else if json.Unmarshal(c[o.GroupsClaim], &groups) != nil {
		return nil, claimErrorf("the issuer's claim %q is not a list of names: change oidc-groups-claim", o.GroupsClaim)
	}
	for i := range groups {
		groups[i] = o.GroupsPrefix + groups[i]
	}
	return groups, nil
}
