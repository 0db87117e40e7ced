package annotations

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// Template is a text with nginx's variables. Its elements are text and the names of variables in turn. The names are
// scheme, host, http_host, server_port, remote_addr, request_method, request_uri, escaped_request_uri, uri, args and
// is_args, http_NAME for a header of the request, and upstream_http_NAME for one of the auth server's answer.
type Template []string

// Header is one that is set. An empty value removes it.
type Header struct {
	Name  string
	Value Template
}

// Expand returns the text with the values of its variables, which are not searched for variables again.
func (t Template) Expand(value func(variable string) string) string {
	var out strings.Builder
	for i, part := range t {
		if i%2 == 1 {
			part = value(part)
		}
		out.WriteString(part)
	}
	return out.String()
}

var variable = regexp.MustCompile(`\$(?:\{(\w+)\}|(\w+))`)

// parseTemplate reads a text. aliases are the variables that auth_request_set has made.
func parseTemplate(text string, aliases map[string]string) (t Template, err error) {
	if !httpguts.ValidHeaderFieldValue(text) {
		return nil, fmt.Errorf("%q has a line break or a control character", text)
	}
	from := 0
	for _, at := range variable.FindAllStringIndex(text, -1) {
		given := strings.Trim(text[at[0]:at[1]], "${}")
		name, ok := variableName(cmp.Or(aliases[given], given))
		if !ok {
			return nil, fmt.Errorf("the variable $%s is not known here", given)
		}
		t, from = append(t, text[from:at[0]], name), at[1]
	}
	return append(t, text[from:]), nil
}

// variableName is the one name that a variable has in a [Template].
func variableName(given string) (name string, ok bool) {
	name = cmp.Or(map[string]string{
		"pass_access_scheme": "scheme", "server_name": "host", "best_http_host": "http_host", "pass_port": "server_port",
		"pass_server_port": "server_port", "proxy_add_x_forwarded_for": "remote_addr", "query_string": "args",
	}[given], strings.ToLower(given))
	plain := []string{"scheme", "host", "server_port", "remote_addr", "request_method", "request_uri", "escaped_request_uri", "uri", "args", "is_args"}
	return name, slices.Contains(plain, name) || strings.HasPrefix(name, "http_") || strings.HasPrefix(name, "upstream_http_")
}
