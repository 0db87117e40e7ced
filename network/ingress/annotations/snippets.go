package annotations

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// directive is one of nginx's configuration.
type directive struct {
	name   string
	args   []string
	nested bool // it is in a block
}

var (
	token = regexp.MustCompile(`(?s)#[^\n]*|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[;{}]|(?:\$\{\w+\}|[^\s;{}])+`)
	// splitCookie is the Lua that oauth2-proxy's documentation has for the second part of a large cookie, since nginx passes
	// only the first Set-Cookie on. Here all are.
	splitCookie = regexp.MustCompile(`access_by_lua_block\s*\{\s*if ngx\.var\.\w+ ~= "" then\s*ngx\.header\["Set-Cookie"\] = "[\w-]+=" \.\. ` +
		`ngx\.var\.\w+ \.\. ngx\.var\.auth_cookie:match\("\(; \.\*\)"\)\s*end\s*\}`)
	// cosmetic directives decide nothing about who gets what.
	cosmetic = regexp.MustCompile(`^(add_header|more_(set|clear)_headers|proxy_(hide|pass)_header|expires|charset|etag|server_tokens|access_log|log_not_found|error_log|if|location|set|` +
		`gzip.*|brotli.*|sub_filter.*|chunked_transfer_encoding|(client|keepalive|send|tcp|large_client)_.*|underscores_in_headers|` +
		`(proxy|grpc)_(buffer.*|busy_buffers_size|request_buffering|max_temp_file_size|.*_timeout|http_version|redirect|cookie_.*|cache.*|no_cache))$`)
)

// directives splits a snippet as nginx does.
func directives(snippet string) (all []directive) {
	var words []string
	depth := 0
	for _, t := range append(token.FindAllString(snippet, -1), ";") {
		switch {
		case t[0] == '#':
		case t == ";" || t == "{" || t == "}":
			if len(words) > 0 {
				all = append(all, directive{words[0], words[1:], depth > 0})
			}
			words, depth = nil, depth+strings.Count(t, "{")-strings.Count(t, "}")
		case len(t) > 1 && (t[0] == '"' || t[0] == '\'') && t[len(t)-1] == t[0]:
			words = append(words, strings.NewReplacer(`\"`, `"`, `\'`, `'`, `\\`, `\`).Replace(t[1:len(t)-1]))
		default:
			words = append(words, t)
		}
	}
	return all
}

// snippet reads pieces of nginx's configuration. A directive that is neither served nor cosmetic may protect.
func (r *reader) snippet(_, name, value string) error {
	location := name == "configuration-snippet" || name == "location-snippets"
	if !location && name != "server-snippet" && name != "server-snippets" {
		return errNotMine
	}
	var without []string
	for _, d := range directives(splitCookie.ReplaceAllString(value, "")) {
		var err error
		switch first := append(d.args, "")[0]; {
		case d.name == "proxy_set_header" && framing(first): // the proxy sees to WebSockets itself
		case d.name == "proxy_set_header" && (strings.EqualFold(first, "Host") || forwarded(first)):
			without = append(without, d.name+" "+first)
		case d.name == "proxy_set_header" && location && !d.nested:
			r.wants.Headers, err = r.setHeader(r.wants.Headers, d)
		case d.name == "auth_request_set" && !d.nested:
			err = r.alias(d)
		case d.name == "add_header" && slices.Equal(d.args, []string{"Set-Cookie", "$auth_cookie"}): // as always
		case d.name == "proxy_http_version":
		case cosmetic.MatchString(d.name), d.name == "return" && !d.nested && strings.HasPrefix(first, "3"):
			without = append(without, d.name)
		default:
			err = fmt.Errorf("nginx's %q may restrict access with another ingress controller, "+
				"and is not supported here (if it does not, list the annotation in %s)", d.name, Ignore)
		}
		if err != nil {
			return err
		}
	}
	if slices.Sort(without); len(without) > 0 {
		return unserved("these directives are not supported: %q", slices.Compact(without))
	}
	return nil
}

// forwarded tells the headers in which the proxy says how a request has come.
func forwarded(name string) bool {
	return slices.Contains([]string{"x-forwarded-for", "x-forwarded-proto", "x-forwarded-host", "x-forwarded-port", "x-real-ip"}, strings.ToLower(name))
}

// authSnippet reads what nginx does when it asks the auth server.
func (r *reader) authSnippet(value string) (err error) {
	for _, d := range directives(value) {
		switch first := append(d.args, "")[0]; {
		case d.nested, d.name == "if", d.name == "location", d.name == "set":
			err = errors.New("conditions and variables are not supported")
		case d.name == "proxy_set_header" && framing(first), d.name == "proxy_pass_request_body" && first == "off", cosmetic.MatchString(d.name):
		case d.name == "proxy_set_header":
			r.signIn.Headers, err = r.setHeader(r.signIn.Headers, d)
		case d.name == "auth_request_set":
			err = r.alias(d)
		default:
			err = fmt.Errorf("nginx's %q is not supported here: only proxy_set_header is", d.name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) setHeader(to []Header, d directive) ([]Header, error) {
	if len(d.args) != 2 || !httpguts.ValidHeaderFieldName(d.args[0]) {
		return to, errors.New("proxy_set_header needs the name of a header and a value")
	}
	value, err := parseTemplate(d.args[1], r.signIn.aliases)
	if err != nil {
		return to, err
	}
	return append(to, Header{d.args[0], value}), nil
}

// alias reads auth_request_set. Whether its source is known matters only once the variable is used.
func (r *reader) alias(d directive) error {
	if len(d.args) != 2 || !strings.HasPrefix(d.args[0], "$") || !strings.HasPrefix(d.args[1], "$") {
		return errors.New("auth_request_set needs two variables")
	}
	if r.signIn.aliases == nil {
		r.signIn.aliases = map[string]string{}
	}
	r.signIn.aliases[d.args[0][1:]], r.signIn.needed = d.args[1][1:], cmp.Or(r.signIn.needed, "with auth_request_set")
	return nil
}
