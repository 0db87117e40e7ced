// Package printable makes text from pods, users, files and other machines safe to show. Characters that control a
// terminal or reorder text are written as escapes, such as \x1b, and bytes that are not UTF-8 as U+FFFD.
package printable

import (
	"fmt"
	"strings"
	"unicode"
)

// Text keeps newlines and tabs. Valid JSON from encoding/json keeps its meaning.
func Text(s string) string {
	var b strings.Builder
	for _, r := range s {
		switch {
		case r == '\n', r == '\t', !unicode.IsControl(r) && !unicode.Is(unicode.Bidi_Control, r):
			b.WriteRune(r)
		case r < ' ':
			fmt.Fprintf(&b, `\x%02x`, r)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
	}
	return b.String()
}

// Line is [Text] on one line: each character of white space becomes a space.
func Line(s string) string {
	return Text(strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) {
			return ' '
		}
		return r
	}, s))
}

// Short is [Line], trimmed and [Cut].
func Short(s string, most int) string { return Cut(Line(strings.TrimSpace(s)), most) }

// Cut replaces what is beyond so many bytes with "…", and leaves no half character. It escapes nothing.
func Cut(s string, most int) string {
	if len(s) <= most {
		return s
	}
	return strings.ToValidUTF8(s[:most], "") + "…"
}
