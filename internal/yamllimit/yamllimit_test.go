package yamllimit

import (
	"errors"
	"strings"
	"testing"
)

func TestLimits(t *testing.T) {
	nested := func(n int, inner string) string { return strings.Repeat("[", n) + inner + strings.Repeat("]", n) }
	large := "a: &a " + strings.Repeat("x", 1<<20)
	for name, c := range map[string]struct{ text, want string }{
		"deep enough":      {nested(10, "x"), ""},
		"too deep":         {nested(11, "x"), "10 levels"},
		"deep by an alias": {"a: &a " + nested(6, "x") + "\nb: " + nested(6, "*a"), "10 levels"},
		"a cycle":          {"a: &a {<<: *a}", "contains itself"},
		"some aliases":     {large + "\nb: [" + strings.Repeat("*a,", 15) + "]", ""},
		"many aliases":     {large + "\nb: [" + strings.Repeat("*a,", 16) + "]", "line 2"},
		"in two documents": {strings.Repeat(large+"\nb: ["+strings.Repeat("*a,", 9)+"]\n---\n", 2), "16 MiB"},
		"many keys":        {strings.Repeat("a: b\n", maxKeys+1), "20000 keys"},
	} {
		_, _, err := Parse([]byte(c.text), 10)
		if c.want == "" && err != nil || c.want != "" && !(errors.Is(err, ErrExceeded) && strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}
