package relay

import (
	"bytes"
	"net/url"
	"strings"
)

// Path is a request's path both as rules see it and as the client wrote it, so that a part that a rule has matched can be passed
// on in the client's spelling.
type Path struct {
	// Clean is decoded, and has no dot segments and no double slashes. A slash at its end stays.
	Clean string
	raw   string // without dot segments
	at    []int  // where each byte of Clean begins in raw, and then its end
}

// ReadPath reads the path of u.
func ReadPath(u *url.URL) Path {
	var s spelling
	rest := RawPath(u)
	if !strings.HasPrefix(rest, "/") {
		rest = "/" + rest
	}
	for rest != "" {
		written, b := rest[:1], rest[0]
		if isEscape(rest) {
			decoded, _ := url.PathUnescape(rest[:3]) // it is an escape
			written, b = rest[:3], decoded[0]
		}
		s.add(b, written)
		rest = rest[len(written):]
	}
	if s.resolveDots(); len(s.clean) == 0 {
		s.add('/', "/")
	}
	return Path{string(s.clean), string(s.raw), append(s.at, len(s.raw))}
}

// Raw is how Clean[from:to] was written.
func (p Path) Raw(from, to int) string { return p.raw[p.at[from]:p.at[to]] }

// After is how the rest of the path was written that follows a prefix of Clean, or all of it if it has no such prefix. If the
// rest begins with a slash, that is one, however it was written.
func (p Path) After(prefix string) string {
	from := 0
	if strings.HasPrefix(p.Clean, prefix) {
		from = len(prefix)
	}
	rest := p.Raw(from, len(p.Clean))
	if len(rest) >= 3 && strings.EqualFold(rest[:3], "%2F") {
		return "/" + rest[3:]
	}
	return rest
}

// spelling is a [Path] while it is read.
type spelling struct {
	clean, raw []byte
	at         []int
}

// add appends a byte that was written so.
func (s *spelling) add(b byte, written string) {
	if b == '/' {
		s.resolveDots()
	}
	if b != '/' || !bytes.HasSuffix(s.clean, []byte("/")) {
		s.clean, s.at = append(s.clean, b), append(s.at, len(s.raw))
	}
	s.raw = append(s.raw, written...)
}

// resolveDots comes at the end of a segment. With dots a rest could climb out of the prefix that it is put behind.
func (s *spelling) resolveDots() {
	switch {
	case bytes.HasSuffix(s.clean, []byte("/..")):
		s.dropSegment()
		s.dropSegment()
	case bytes.HasSuffix(s.clean, []byte("/.")):
		s.dropSegment()
	}
}

func (s *spelling) dropSegment() {
	if i := bytes.LastIndexByte(s.clean, '/'); i >= 0 {
		s.clean, s.raw, s.at = s.clean[:i], s.raw[:s.at[i]], s.at[:i]
	}
}
