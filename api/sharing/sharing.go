// Package sharing has the one rule by which a namespace may use what another holds: a host, an address, a name on
// the LAN, an image. The first namespace keeps it, and an administrator allows others by an annotation on the
// holder's Namespace, which the roles edit and admin cannot write. Who was first is left to its callers.
package sharing

import (
	"fmt"
	"strings"

	corelisters "k8s.io/client-go/listers/core/v1"
)

// Annotation is on the holder's Namespace: the names of namespaces separated by commas, or "*" for all.
const Annotation = "rookery.io/share-with"

// Rule tells whether the namespace other may use what the namespace holder holds.
type Rule func(holder, other string) bool

// By is the rule of the cluster's Namespaces. One that does not exist shares with nobody.
func By(namespaces corelisters.NamespaceLister) Rule {
	return func(holder, other string) bool {
		if holder == other {
			return true
		}
		ns, err := namespaces.Get(holder)
		return err == nil && Allows(ns.Annotations, other)
	}
}

// Allows tells whether the annotations of a Namespace let the namespace other use what it holds.
func Allows(annotations map[string]string, other string) bool {
	for name := range strings.SplitSeq(annotations[Annotation], ",") {
		if name = strings.TrimSpace(name); name == "*" || name != "" && name == other {
			return true
		}
	}
	return false
}

// Cure ends a message to the namespace that was refused.
func Cure(holder, other string) string {
	return fmt.Sprintf("an administrator can allow it: `rookery annotate namespace %s %s=%s`", holder, Annotation, other)
}
