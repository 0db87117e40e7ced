package annotations

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/published"
)

// Check says what to write instead of a value that the room which reads the key cannot parse. It returns nil for a
// valid value, and for a key that it does not know. A nil Check takes every value.
type Check func(key, value string) error

// invalid says what to write instead of the value of a key of the table; nil: the value is valid.
func (m Metadata) invalid(name, value string, check Check) error {
	all := table()
	k := all[slices.IndexFunc(all, func(k key) bool { return k.name == name })]
	switch {
	case slices.Contains(k.values, value):
		return nil
	case m.Kind == "Ingress" && strings.HasPrefix(name, "ingress."): // the warnings for Ingresses have these
		return nil
	case name == acceptProblems && slices.Contains(otherBooleans(), strings.ToLower(value)):
		return nil
	case name == rebalance:
		return errors.New(`it counts as "off"; write "on" or "off", with the quotes`)
	case len(k.values) > 0:
		return fmt.Errorf(`write "%s"`, strings.Join(k.values, `" or "`))
	case name == shareWith:
		return namespaces(value)
	case name == published.AllowAnnotation:
		_, err := published.ParseAllowance(value)
		return err
	case name == podoptions.NamesAnnotation:
		_, err := podoptions.NamesOf(m.Annotations)
		return err
	case check != nil:
		return check(name, value)
	}
	return nil
}

// otherBooleans mean for accept-problems what they seem to, in upper or lower case.
func otherBooleans() []string { return []string{"true", "yes", "on", "1", "false", "no", "off", "0"} }

// namespaces is an error if an element of a list can be the name of no namespace.
func namespaces(list string) error {
	for name := range strings.SplitSeq(list, ",") {
		if name = strings.TrimSpace(name); name != "" && name != "*" && len(validation.IsDNS1123Label(name)) > 0 {
			return errors.New(`write whole names of namespaces, separated by commas, or "*" for all`)
		}
	}
	return nil
}
