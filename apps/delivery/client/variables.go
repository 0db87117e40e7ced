package client

import (
	"fmt"
	"strings"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/compose/load"
)

// SetVariable applies the flag --var to a Source. It refuses a new value that looks like a secret.
func SetVariable(spec *delivery.Spec, name, value string) error {
	if load.LooksSecret(name, value) && spec.Variables[name] != value {
		return fmt.Errorf("--var %s looks like a secret, and the role view could read it in the Source: put it into a "+
			"Secret, or a ConfigMap if it is public, and name that with --variables-from", name)
	}
	if spec.Variables == nil {
		spec.Variables = map[string]string{}
	}
	spec.Variables[name] = value
	return nil
}

// ParseVariablesFrom parses the values of the flag --variables-from.
func ParseVariablesFrom(values []string) (all []delivery.VariablesFrom, _ error) {
	for _, from := range values {
		switch kind, name, _ := strings.Cut(from, "/"); {
		case name != "" && (strings.EqualFold(kind, "configmap") || kind == "cm"):
			all = append(all, delivery.VariablesFrom{ConfigMap: name})
		case name != "" && strings.EqualFold(kind, "secret"):
			all = append(all, delivery.VariablesFrom{Secret: name})
		default:
			return nil, fmt.Errorf("--variables-from %q: write configmap/NAME or secret/NAME", from)
		}
	}
	return all, nil
}
