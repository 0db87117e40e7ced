package printable

import "testing"

func TestForeignText(t *testing.T) {
	const hostile, shown = "\x1b[2J\x7f\u009b\u202e\x9bü", `\x1b[2J\u007f\u009b\u202e` + "\uFFFDü"
	for _, tt := range [][2]string{
		{Text("\r\n\t" + hostile), "\\x0d\n\t" + shown},
		{Line("\r\n\u2028" + hostile), "   " + shown},
		{Line(shown), shown},
		{Short(" a\nb\n", 3), "a b"},
		{Cut("größer", 3), "gr…"},
	} {
		if tt[0] != tt[1] {
			t.Errorf("got %q, want %q", tt[0], tt[1])
		}
	}
}
