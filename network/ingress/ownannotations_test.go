package ingress

import (
	"strings"
	"testing"
)

func TestOwnAnnotationsAreWarnedOf(t *testing.T) {
	for key, value := range map[string]string{annotationMaxBody: "100m", annotationTimeout: "600", annotationACME: "yes", "rookery.io/acme": "true"} {
		if said := Problems("shop", map[string]string{key: value}); len(said) != 1 || !strings.Contains(said[0], key) {
			t.Errorf("%s: %s: %q", key, value, said)
		}
	}
}
