package spec

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
)

func TestReferencesExpandWithinALimit(t *testing.T) {
	doubled := func(times int) []v1.EnvVar {
		return append([]v1.EnvVar{{Name: "A", Value: "a"}}, slices.Repeat([]v1.EnvVar{{Name: "A", Value: "$(A)$(A)"}}, times)...)
	}
	for _, c := range []v1.Container{{Env: doubled(24)}, {Env: doubled(16), Args: slices.Repeat([]string{"$(A)"}, 100)}} {
		if _, err := Container(&v1.Pod{}, &c, Input{}, nil); !strings.Contains(fmt.Sprint(err), "6 MiB") {
			t.Errorf("%d variables and %d arguments: %v", len(c.Env), len(c.Args), err)
		}
	}
}
