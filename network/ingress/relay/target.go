package relay

import (
	"net/url"
	"strings"
)

// RawPath is a URL's path as it was written. [url.URL.EscapedPath] encodes a path anew that has one odd byte, such as "|", and so
// makes a slash of every %2F in it.
func RawPath(u *url.URL) string {
	if u.RawPath != "" {
		return u.RawPath
	}
	return u.EscapedPath()
}

// SetRawPath is the reverse of [RawPath]. A percent sign that begins no escape stands for itself.
func SetRawPath(u *url.URL, raw string) {
	raw = escape(raw, func(rest string) bool { return rest[0] == '%' && !isEscape(rest) })
	u.Path, _ = url.PathUnescape(raw) // every escape is whole now
	u.RawPath = raw
}

// Spell has a request for u be written with the path and query that it has, byte for byte. Only what would make a server read
// another path than the rules did is escaped: a space, and in the path "#" and the backslash. Call it last.
func Spell(u *url.URL) {
	raw := RawPath(u)
	u.RawQuery = strings.ReplaceAll(u.RawQuery, " ", "%20")
	if strings.HasPrefix(raw, "//") { // which Opaque cannot have
		Tidy(u)
		return
	}
	u.Opaque = escape(raw, func(rest string) bool { return rest[0] == ' ' || rest[0] == '#' || rest[0] == '\\' })
}

// Tidy escapes the bytes of u's path that a URL must not have, and keeps its escapes as they are. It is for a Location.
func Tidy(u *url.URL) {
	u.Opaque, u.RawPath = "", escape(RawPath(u), func(rest string) bool {
		return rest[0] <= ' ' || rest[0] > '~' || strings.IndexByte("\"#<>?\\^`{|}", rest[0]) >= 0
	})
}

// escape percent-encodes each byte of s for which odd is true; odd gets s from that byte on.
func escape(s string, odd func(rest string) bool) string {
	const hex = "0123456789ABCDEF"
	var out []byte
	done := 0
	for i := range len(s) {
		if odd(s[i:]) {
			out, done = append(append(out, s[done:i]...), '%', hex[s[i]>>4], hex[s[i]&15]), i+1
		}
	}
	if out == nil {
		return s
	}
	return string(out) + s[done:]
}

func isEscape(s string) bool {
	const digits = "0123456789abcdefABCDEF"
	return len(s) >= 3 && s[0] == '%' && strings.IndexByte(digits, s[1]) >= 0 && strings.IndexByte(digits, s[2]) >= 0
}
