// Package redact takes credentials out of text, settings and objects before they leave the site in a report. It blanks
// the values that it was told of, and what looks like a credential. Package admin/report calls it.
package redact

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Hidden stands where something was taken out.
const Hidden = "[hidden]"

const (
	shortest     = 4       // bytes of a value that is blanked: less would match everywhere
	shortestLine = 8       // the same for one line of a longer value
	longest      = 4 << 10 // a longer value is looked for by its lines
)

// Redactor knows secret values. Its methods may be called concurrently.
type Redactor struct {
	named, pair, address, privateKey *regexp.Regexp
	shapes                           []shape

	mu       sync.Mutex
	known    map[string]bool
	replacer *strings.Replacer // of known; nil: to be made
}

// shape is what a credential looks like, and what it is replaced with.
type shape struct {
	hints []string // one of them is in every match, in lower case: regexp is too slow for each line of a log
	is    *regexp.Regexp
	with  string
}

// New returns a redactor that knows no values yet.
func New() *Redactor {
	const name = `(?:passw(?:or)?d|passphrase|[_.-]pass|pwd|secret|token|credentials?|(?:api|access|private|secret|auth|[_.-])[_.-]?key)`
	r := &Redactor{
		known:   map[string]bool{},
		named:   regexp.MustCompile(`(?i)(?:` + name + `|^pass|^auth|authorization)$`),
		pair:    regexp.MustCompile(`(?i)(` + name + `(?:\\?["']\s*[:=]\s*|=|: +))(\\"[^"]*"|"(?:[^"\\]|\\.)*"|'[^']*'|[^\s"']+)`),
		address: regexp.MustCompile(`(?i)\b([a-z][a-z0-9+.-]*://)([^\s"]*:[^\s"]*@|[^\s/"]*@)?([^\s/?#"'@]*)(/[^\s?#"']*)?([?#][^\s"']*)?`),
	}
	r.privateKey = regexp.MustCompile(`(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|$)`)
	r.shapes = []shape{
		{[]string{"eyj"}, regexp.MustCompile(`eyJ[\w-]{8,}\.[\w-]{8,}\.[\w-]*`), Hidden}, // a JSON web token
		{[]string{"age-secret"}, regexp.MustCompile(`AGE-SECRET-KEY-1\w+`), Hidden},
		{[]string{"rk1."}, regexp.MustCompile(`\brk1\.\w{8}\.\w+\.\w+`), Hidden}, // a join token
		{[]string{"bearer", "basic"}, regexp.MustCompile(`(?i)\b(bearer |authorization\W{1,6}basic )[\w.~+/=-]{8,}`), "${1}" + Hidden},
		{[]string{"pass", "token", "secret"}, regexp.MustCompile(`(?i)((?:^|\s)--?[\w-]*(?:password|token|secret|requirepass) +)[^\s-]\S*`), "${1}" + Hidden},
		{[]string{"-u"}, regexp.MustCompile(`((?:^|\s)(?:-u|--user)[ =]["']?[^\s:]*[^\s:\d][^\s:]*:)[^\s"']+`), "${1}" + Hidden}, // curl's
		{[]string{"pass", "pwd", "secret", "token", "credential", "key"}, r.pair, "${1}" + Hidden},
	}
	return r
}

// Learn has a value blanked from now on: as it is, as programs encode it, and its parts if it is a file or a URL.
func (r *Redactor) Learn(value string) {
	r.learn(value)
	for line := range strings.Lines(value) {
		if line = strings.TrimSpace(line); len(line) >= shortestLine {
			r.learn(line)
		}
		if i := strings.IndexAny(line, "=:"); i > 0 { // of an env file, or of YAML
			if part := strings.Trim(line[i+1:], ` "',`); len(part) >= shortestLine {
				r.learn(part)
			}
		}
	}
	r.learnParts(value)
	var tree any
	if json.Unmarshal([]byte(value), &tree) == nil {
		r.learnTree("", tree)
	}
}

// learnParts learns what looks like a credential in a text.
func (r *Redactor) learnParts(text string) {
	for _, m := range r.pair.FindAllStringSubmatch(text, -1) {
		r.learn(strings.Trim(m[2], `"'\`))
	}
	for _, m := range r.address.FindAllStringSubmatch(text, -1) {
		if _, password, ok := strings.Cut(strings.TrimSuffix(m[2], "@"), ":"); ok {
			r.learn(password)
			if plain, err := url.PathUnescape(password); err == nil {
				r.learn(plain)
			}
		}
	}
}

func (r *Redactor) learnTree(key string, v any) {
	switch v := v.(type) {
	case map[string]any:
		for k, e := range v {
			r.learnTree(k, e)
		}
	case []any:
		for _, e := range v {
			r.learnTree(key, e)
		}
	case string:
		if r.named.MatchString(key) || len(v) >= 2*shortestLine {
			r.learn(v)
		}
		if plain, err := base64.StdEncoding.DecodeString(v); err == nil && key == "auth" { // a registry's USER:PASSWORD
			_, password, _ := strings.Cut(string(plain), ":")
			r.learn(password)
		}
	}
}

func (r *Redactor) learn(value string) {
	trimmed := strings.TrimSpace(value)
	if len(trimmed) < shortest || len(value) > longest || strings.Contains(Hidden, trimmed) {
		return
	}
	quoted, _ := json.Marshal(trimmed) // a string always can be
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, form := range []string{
		trimmed, string(quoted[1 : len(quoted)-1]), strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(trimmed),
		url.QueryEscape(trimmed), url.PathEscape(trimmed),
		base64.RawStdEncoding.EncodeToString([]byte(value)), base64.RawStdEncoding.EncodeToString([]byte(trimmed)),
	} {
		if !r.known[form] {
			r.known[form], r.replacer = true, nil
		}
	}
}

// Text blanks known values, keys, tokens, the values of names such as "password", and credentials and queries in URLs.
func (r *Redactor) Text(text string) string {
	if strings.Contains(text, "PRIVATE KEY-----") { // first: its BEGIN may be a known line
		text = r.privateKey.ReplaceAllString(text, Hidden)
	}
	var b strings.Builder
	for line := range strings.Lines(r.blanks().Replace(text)) {
		line = r.addresses(line, false)
		lower := strings.ToLower(line)
		for _, s := range r.shapes {
			if slices.ContainsFunc(s.hints, func(hint string) bool { return strings.Contains(lower, hint) }) {
				line = s.is.ReplaceAllString(line, s.with)
			}
		}
		b.WriteString(line)
	}
	return b.String()
}

func (r *Redactor) blanks() *strings.Replacer {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.replacer == nil {
		var pairs []string
		for _, v := range slices.SortedFunc(maps.Keys(r.known), func(a, b string) int { return cmp.Compare(len(b), len(a)) }) { // the longest match wins
			pairs = append(pairs, v, Hidden)
		}
		r.replacer = strings.NewReplacer(pairs...)
	}
	return r.replacer
}

// addresses hides the user and the query of each URL. paths: also its path, which is learnt; that of a webhook is its password.
func (r *Redactor) addresses(text string, paths bool) string {
	if !strings.Contains(text, "://") {
		return text
	}
	return r.address.ReplaceAllStringFunc(text, func(one string) string {
		m := r.address.FindStringSubmatch(one)
		scheme, user, host, path, query := m[1], m[2], m[3], m[4], m[5]
		if user != "" && !strings.HasPrefix(m[3], "sha256:") { // else it is an image with its digest
			user = Hidden + "@"
		}
		if paths && len(path) > 1 {
			if len(path) > shortestLine {
				r.learn(path[1:])
			}
			path = "/" + Hidden
		}
		if query != "" {
			query = query[:1] + Hidden
		}
		return scheme + user + host + path + query
	})
}

// Setting is the value of a setting of the daemon as it may be shown. What it hides is learnt.
func (r *Redactor) Setting(name, value string) string {
	isURL := strings.Contains(value, "://")
	if r.named.MatchString(name) || strings.Contains(name, "header") || strings.Contains(name, "topic") && !isURL {
		r.Learn(value)
		return Hidden
	}
	r.learnParts(value)
	return r.Text(r.addresses(value, true))
}
