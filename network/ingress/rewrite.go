package ingress

import (
	"net/url"
	"regexp"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/rundigitalplatform/rookery/network/ingress/annotations"
	"github.com/rundigitalplatform/rookery/network/ingress/relay"
)

// pathPattern compiles the path of a rule where that is a regular expression, as ingress-nginx has it: it
// matches from the beginning on, whatever the case. nil: it is none.
func pathPattern(p networkingv1.HTTPIngressPath, r annotations.Rewrite) (*regexp.Regexp, error) {
	exact := p.PathType != nil && *p.PathType == networkingv1.PathTypeExact
	if exact || !r.Regex && (r.To == "" || r.Prefix) || regexp.QuoteMeta(p.Path) == p.Path {
		return nil, nil
	}
	return regexp.Compile("(?i)^(?:" + p.Path + ")")
}

// group is what a regular expression has matched between its parentheses.
var group = regexp.MustCompile(`\$\d`)

// rewrite makes a request's address the one that the endpoint gets. What is taken from the path stays as the client wrote it.
func (r *route) rewrite(u *url.URL) {
	how := r.options.rewrite
	if how.To == "" {
		return
	}
	from := relay.ReadPath(u)
	to, query, _ := strings.Cut(how.To, "?")
	if how.Prefix {
		to = strings.TrimRight(to, "/") + "/" + strings.TrimPrefix(from.After(r.path), "/")
	} else {
		var groups []int // none where the path is no expression
		if r.pattern != nil {
			groups = r.pattern.FindStringSubmatchIndex(from.Clean)
		}
		to = expand(to, groups, from.Raw)
		query = expand(query, groups, func(i, j int) string { return url.QueryEscape(from.Clean[i:j]) })
	}
	setPath(u, to)
	if query != "" && u.RawQuery != "" {
		query += "&"
	}
	u.RawQuery = query + u.RawQuery
}

// expand replaces each $N by the text of that group, which begins and ends where groups says.
func expand(template string, groups []int, text func(from, to int) string) string {
	return group.ReplaceAllStringFunc(template, func(s string) string {
		if n := 2 * int(s[1]-'0'); n < len(groups) && groups[n] >= 0 {
			return text(groups[n], groups[n+1])
		}
		return ""
	})
}

// setPath gives u a path that a rule has made. Escapes in it are taken as such.
func setPath(u *url.URL, raw string) {
	if !strings.HasPrefix(raw, "/") {
		raw = "/" + raw
	}
	relay.SetRawPath(u, strings.ReplaceAll(raw, "?", "%3F"))
}

// tidyTarget is the path and query of a request, for a Location.
func tidyTarget(u *url.URL) string {
	tidy := *u
	relay.Tidy(&tidy)
	return tidy.RequestURI()
}
