package main

import (
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	const (
		row      = "| GO-2025-1 | Nothing calls it. |\n"
		required = `{"config": {}} {"finding": {"osv": "GO-2025-1", "trace": [{"module": "m", "version": "v1.0.0"}]}}`
		imported = required + `{"finding": {"osv": "GO-2025-1", "fixed_version": "v1.0.1",
			"trace": [{"module": "m", "version": "v1.0.0", "package": "m/p"}]}}`
	)
	for name, c := range map[string]struct{ page, scan, want string }{
		"listed":           {row, imported, ""},
		"not imported":     {"", required, ""},
		"not listed":       {"", imported, "GO-2025-1 affects m/p v1.0.0 (fixed in v1.0.1)"},
		"without a reason": {"| GO-2025-1 | |\n", imported, "GO-2025-1 affects"},
		"only mentioned":   {"| GO-2025-2 | Like GO-2025-1. |\n", imported, "GO-2025-1 affects"},
		"no longer found":  {row, required, "GO-2025-1 is no longer found"},
		"truncated scan":   {row, imported + `{"finding":`, "unexpected EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			err := check(c.page, strings.NewReader(c.scan))
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}
