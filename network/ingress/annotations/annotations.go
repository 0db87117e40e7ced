// Package annotations reads what is on Ingresses and their Services for the controllers that people come from:
// ingress-nginx, Traefik, HAProxy and their like. An annotation is served, or known to be harmless, or the user is told
// of it. What may have protected an Ingress there must protect it here, or nobody may serve it. It is pure; package
// ingress does what it says, and the API server warns by it.
package annotations

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Ignore is our annotation that lists others, separated by commas, which are to be passed over without a word.
const Ignore = "ingress.rookery.io/ignore-annotations"

// Wants is what the annotations ask for. The zero value is nothing.
type Wants struct {
	Allow, Deny []netip.Prefix // of clients; no Allow: all may come
	Users       Users
	Auth        *Auth // nil: no server is asked
	Any         bool  // one of Allow, Users and Auth is enough to come in
	Rewrite     Rewrite
	Headers     []Header // are set in requests to pods
	TLS         bool     // plain HTTP is redirected, also without spec.tls
	Plain       bool     // it is served, also with spec.tls
	Protocol    string   // of the backend: http, https, h2c; "": as its port says
	// Timeout is for the pod's response to begin; 0 is none. SendTimeout is for sending it the request. nil: not given.
	Timeout, SendTimeout *time.Duration
	MaxBody              *int64  // in bytes; 0 is no bound; nil: not given
	Cookie               *Cookie // of session affinity; nil: there is none
}

// Users are those who may come with their password.
type Users struct {
	Secret string // in the Ingress's namespace; "": nobody is asked
	Map    bool   // each of its keys is a user; else its key "auth" is a file of htpasswd
	Realm  string
}

// Rewrite says what becomes of a request's path. The zero value: nothing.
type Rewrite struct {
	To     string // "": nothing
	Prefix bool   // To stands for the rule's path, what follows it stays; else for all of the path
	Regex  bool   // the paths of rules are regular expressions, whose groups To may name
}

// Read returns what an Ingress in this namespace asks of other controllers, and why it must not be
// served: each error names an annotation that protects it and cannot be honoured.
func Read(namespace string, given map[string]string) (Wants, []error) {
	r := read(namespace, given)
	return r.wants, r.refusals
}

// Unserved names the annotations that protect nothing, have no effect here, and would have had one elsewhere.
func Unserved(namespace string, given map[string]string) []error {
	return read(namespace, given).unserved
}

// noEffect is the error of an annotation without which the Ingress is served all the same.
type noEffect struct{ error }

func unserved(format string, args ...any) error { return noEffect{fmt.Errorf(format, args...)} }

type reader struct {
	namespace string
	wants     Wants
	asks      bool // for passwords
	signIn    signIn
	sticky    bool
	cookie    Cookie

	refusals, unserved []error
}

func read(namespace string, given map[string]string) *reader {
	r, ignored := &reader{namespace: namespace}, list(given[Ignore])
	for _, key := range slices.Sorted(maps.Keys(given)) {
		domain, name, ok := foreign(key)
		if slices.Contains(ignored, key) {
			continue
		}
		if !ok {
			r.mistyped(key, given[key])
			continue
		}
		switch err := r.take(domain, name, strings.TrimSpace(given[key])); {
		case errors.As(err, new(noEffect)):
			r.unserved = append(r.unserved, fmt.Errorf("annotation %s has no effect: %w; remove it, or list it in %s", key, err, Ignore))
		case err != nil:
			r.refusals = append(r.refusals, fmt.Errorf("annotation %s: %w", key, err))
		}
	}
	if r.asks && r.wants.Users.Secret == "" {
		r.refusals = append(r.refusals, errors.New("an annotation asks for passwords, and none (auth-secret) names the Secret that has them"))
	}
	if err := r.finishAuth(); err != nil {
		r.refusals = append(r.refusals, err)
	}
	if r.sticky {
		r.wants.Cookie = &r.cookie
	}
	return r
}

// errNotMine says that an annotation is none of those that one part of the reader knows.
var errNotMine = errors.New("not read here")

// take reads an annotation. An error is a [noEffect], or keeps everybody out.
func (r *reader) take(domain, name, value string) error {
	if len(list(value)) == 0 && needsValue(name) {
		return errors.New("it is empty, which would admit every client: give it a value")
	}
	if domain != ownDomain {
		for _, part := range []func(domain, name, value string) error{r.access, r.auth, r.route, r.backend, r.limits, r.affinity, r.snippet} {
			if err := part(domain, name, value); !errors.Is(err, errNotMine) {
				return err
			}
		}
	}
	return classify(domain, name, value)
}

// list splits at commas and white space.
func list(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }

// off says that a value turns its annotation off.
func off(value string) bool {
	return slices.Contains([]string{"", "false", "off", "none"}, strings.ToLower(value))
}
