package ingress

import (
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
	corev1 "k8s.io/api/core/v1"
)

func TestHtpasswdAsPeopleWriteIt(t *testing.T) {
	const hash = "$apr1$salt1234$G61s9lpZAELkzUFCbj/53/" // of "secret"
	const jane = "jane:" + hash
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(jane + "\r\n")
	must(t, err)
	for _, tt := range []struct{ key, file, wrong string }{
		{"auth", "# the family\n\n" + jane + "  \n", ""},
		{"auth", jane + ":Jane Doe\n", ""},
		{"auth", "ann:" + hash + "\r" + jane + "\r", ""},
		{"auth", wide, ""},
		{"auth", "#" + jane, "has no users"},
		{"auth", "\r\n" + strings.ReplaceAll(jane, "$", "$$"), "in line 2 of its key auth, a hash whose dollar signs are doubled"},
		{"auth", jane + "\nann:secret", "in line 2 of its key auth, a password that is not hashed"},
		{"auth", "secret", "in line 1 of its key auth, no USER:HASH"},
		{"auth", "jane:$apr1$salt1234", "a damaged hash"},
		{"users", jane, "has no key auth, but users"},
	} {
		p := parsePasswords(&corev1.Secret{Data: map[string][]byte{tt.key: []byte(tt.file)}}, false)
		switch {
		case tt.wrong == "" && (p.err != nil || !p.match("jane", "secret") || p.match("jane", "other")):
			t.Errorf("%q does not take just jane's password: %v", tt.file, p.err)
		case tt.wrong != "" && (p.err == nil || !strings.Contains(p.err.Error(), tt.wrong)):
			t.Errorf("%q: %v, want %q", tt.file, p.err, tt.wrong)
		case p.err != nil && strings.Contains(p.err.Error(), "salt1234"):
			t.Errorf("the error has the hash: %v", p.err)
		}
	}
}
