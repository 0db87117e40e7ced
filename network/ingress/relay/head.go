package relay

import (
	"bufio"
	"errors"
	"net/http"
	"strings"

	"golang.org/x/net/http/httpguts"
)

var errTarget = errors.New("the request's path or query has a space or a control character")

// Takes tells whether a request is one for [Pool.Do]: it has no body, which would have to be written while the response is
// read, and its method is safe (RFC 9110, section 9.2.1), so that it may be sent again.
func Takes(req *http.Request) bool {
	switch req.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
	default:
		return false
	}
	for _, name := range [...]string{"Upgrade", "Host", "Content-Length", "Transfer-Encoding", "Trailer"} {
		if _, has := req.Header[name]; has { // writeHead would write it as it is
			return false
		}
	}
	return req.Body == nil && !req.Close && req.Host != "" && httpguts.ValidHostHeader(req.Host)
}

// targetOf is what the request line has between method and version.
func targetOf(req *http.Request) (string, error) {
	target := req.URL.RequestURI()
	if strings.ContainsFunc(target, func(r rune) bool { return r <= ' ' || r == 0x7f }) {
		return "", errTarget
	}
	return target, nil
}

// writeHead writes a request that [Takes] allows.
func writeHead(w *bufio.Writer, req *http.Request, target string) error {
	for _, s := range [...]string{req.Method, " ", target, " HTTP/1.1\r\nHost: ", req.Host, "\r\n"} {
		w.WriteString(s)
	}
	_ = req.Header.Write(w) // it leaves out invalid names and keeps a value on its line; Flush tells of errors
	w.WriteString("\r\n")
	return w.Flush()
}
