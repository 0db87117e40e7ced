// Package sitenames matches hosts against the site's own names and addresses, which belong to its administrators.
// Admission refuses a user's claim on them, and package ingress ignores one that is stored.
package sitenames

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/sharing"
)

// Holder is the namespace that stands for the site. It shares the names as any holder does.
const Holder = metav1.NamespaceSystem

// Address returns a host that is an IP address in its canonical form, as the site's names have it.
func Address(host string) (canonical string, ok bool) {
	if host == "" || !strings.Contains(host, ":") && (host[0] < '0' || host[0] > '9') { // spares a request the parser
		return "", false
	}
	addr, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return addr.Unmap().WithZone("").String(), err == nil
}

// Matched returns those of the names that a host or a wildcard in lower case stands for. A wildcard stands for one label,
// as in an Ingress or a certificate, or with deep for any number, as in the Gateway API.
func Matched(names []string, host string, deep bool) []string {
	suffix, wild := strings.CutPrefix(host, "*.")
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		labels, below := strings.CutSuffix(name, "."+suffix)
		return name != host && !(wild && below && (deep || !strings.Contains(labels, ".")))
	})
}

// Error says that a namespace claims what belongs to the site.
type Error struct {
	Namespace string
	// Host is the claimed host or wildcard, and Name a name of the site that it matches. Both are "" for a rule without
	// a host.
	Host, Name string
}

func (e *Error) Error() string {
	what, cure := "the host "+e.Host+" is one of the site's own names, which", "use another host"
	switch {
	case e.Host == "":
		what, cure = "a rule without a host does not get the site's own names and addresses, which", "name a host"
	case e.Host != e.Name:
		what, cure = fmt.Sprintf("the host %s includes %s, and the site's own names", e.Host, e.Name), "name each host"
	}
	return fmt.Sprintf("%s belong to its administrators, not to the users of namespace %s: %s; or %s",
		what, e.Namespace, cure, sharing.Cure(Holder, e.Namespace))
}
