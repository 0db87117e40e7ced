package cli

import (
	"strconv"
	"strings"
	"unicode"
)

// Printable makes text of pods, users or other machines one line that a terminal shows and does not obey. White space
// becomes a space; control characters and those that reorder text are written as Go writes them: \x1b.
func Printable(s string) string {
	var b strings.Builder
	for _, r := range s {
		switch {
		case unicode.IsSpace(r):
			b.WriteByte(' ')
		case unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r):
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		default:
			b.WriteRune(r) // a byte that is no UTF-8 has become U+FFFD
		}
	}
	return b.String()
}
