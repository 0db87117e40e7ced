package notify

import "testing"

func TestValuesAsEditorsSaveThem(t *testing.T) {
	for _, saved := range []string{"ab", "\ufeffab\r\n", "\xff\xfea\x00b\x00\r\x00\n\x00", "\xfe\xff\x00a\x00b"} {
		if got := cleaned([]byte(saved)); got != "ab" {
			t.Errorf("%q is read as %q", saved, got)
		}
	}
}
