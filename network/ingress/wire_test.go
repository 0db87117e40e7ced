package ingress

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
)

// Messages in these tests are written with \n for a line's end. They are compared as text: the first line, the headers in the
// order of their names, the body, the trailers.

// wire is a proxy between a client and a pod that are both written to by hand.
type wire struct {
	*world
	answers chan string // what the pod answers next; if there is none, 204
	got     chan string // the requests that it has got
}

const changing = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: shop}
spec: {gatewayClassName: rookery, listeners: [{name: web, port: %d, protocol: HTTP}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: r, namespace: shop}
spec:
  parentRefs: [{name: edge}]
  hostnames: [gw.example]
  rules:
  - matches: [{path: {value: /strip}}]
    filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]
    backendRefs: [{name: web, port: 80}]
  - matches: [{path: {value: /v1/api}}]
    filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /base}}}]
    backendRefs: [{name: web, port: 80}]
  - matches: [{path: {value: /full}}]
    filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /a%%2Fb}}}]
    backendRefs: [{name: web, port: 80}]
  - matches: [{path: {value: /moved}}]
    filters: [{type: RequestRedirect, requestRedirect: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}}]
  - matches: [{path: {value: /mirrored}}]
    filters: [{type: RequestMirror, requestMirror: {backendRef: {name: web, port: 80}}}]
    backendRefs: [{name: web, port: 80}]
  - matches: [{path: {value: /both}}]
    timeouts: {request: 1h, backendRequest: 100ms}
    backendRefs: [{name: web, port: 80}]
  - matches: [{path: {value: /endless}}]
    timeouts: {request: 0s, backendRequest: 100ms}
    backendRefs: [{name: web, port: 80}]
  - matches: [{path: {value: /whole}}]
    timeouts: {request: 100ms, backendRequest: 0s}
    backendRefs: [{name: web, port: 80}]
`

func newWire(t *testing.T, trusted ...netip.Prefix) *wire {
	objects, there := gatewayObjects(t, ""), make(chan struct{})
	w := &wire{answers: make(chan string, 1), got: make(chan string, 1000)}
	w.world = newWorld(t, func(c *Config) {
		c.Objects, c.TrustedProxies = func() (dynamic.Interface, error) { return objects, nil }, trusted
		c.AwaitGateway = func(context.Context) error { <-there; return nil }
	})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go w.pod(c)
		}
	}()
	w.service("web", "n1="+l.Addr().String())
	createObjects(t, objects, fmt.Sprintf(changing, w.http))
	close(there)
	w.create(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "users"}, Data: map[string][]byte{"auth": []byte("ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=")}})
	const rule = `{metadata: {name: %[1]s, annotations: {%[3]s}}, spec: {rules: [{host: %[1]s.example, http: {paths: [
	  {path: "%[2]s", pathType: ImplementationSpecific, backend: {service: {name: web, port: {number: 80}}}}]}}]}}`
	const nginx = "nginx.ingress.kubernetes.io/"
	w.ingress(fmt.Sprintf(rule, "a", "/", ""))
	w.ingress(fmt.Sprintf(rule, "groups", "/app(/|$)(.*)", nginx+"rewrite-target: /$2"))
	w.ingress(fmt.Sprintf(rule, "query", "/app/(.*)", nginx+`rewrite-target: "/index?page=$1"`))
	w.ingress(fmt.Sprintf(rule, "strip", "/app", "traefik.ingress.kubernetes.io/rule-type: PathPrefixStrip"))
	w.ingress(fmt.Sprintf(rule, "secure", "/", nginx+`force-ssl-redirect: "true"`))
	w.ingress(fmt.Sprintf(rule, "login", "/", nginx+"auth-type: basic, "+nginx+"auth-secret: users"))
	w.until(401, "http://login.example/")
	w.until(204, "http://gw.example/strip")
	<-w.got
	return w
}

// pod answers the requests of a connection. After a 101 it echoes. An answer that ends in "EOF" ends the connection; "SILENCE" is none.
func (w *wire) pod(c net.Conn) {
	defer c.Close()
	for in := bufio.NewReader(c); ; {
		r, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		if r.Header.Get("Expect") != "" {
			io.WriteString(c, "HTTP/1.1 100 Continue\r\n\r\n")
		}
		body, _ := io.ReadAll(r.Body)
		r.Header.Set("Host", r.Host)
		w.got <- text(r.Method+" "+r.RequestURI, r.Header, body, r.Trailer)
		answer := "HTTP/1.1 204 No Content\n\n"
		select {
		case answer = <-w.answers:
		default:
		}
		if answer == "SILENCE" {
			continue
		}
		answer, last := strings.CutSuffix(answer, "EOF")
		if io.WriteString(c, crlf(answer)); last {
			return
		}
		if strings.HasPrefix(answer, "HTTP/1.1 101") {
			io.Copy(c, in)
			io.WriteString(c, " and goodbye")
			return
		}
	}
}

func crlf(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") }

func text(first string, header http.Header, body []byte, trailer http.Header) string {
	lines := func(h http.Header) (out string) {
		for _, name := range slices.Sorted(maps.Keys(h)) {
			for _, v := range h[name] {
				out += "\n" + name + ": " + v
			}
		}
		return out
	}
	if len(body) > 0 {
		body = slices.Concat([]byte("\n\n"), body)
	}
	return first + lines(header) + string(body) + lines(trailer)
}

// open sends a request, and leaves the rest to the caller.
func (w *wire) open(request, answer string) (*net.TCPConn, *bufio.Reader) {
	w.t.Helper()
	if answer != "" {
		w.answers <- answer
	}
	conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", w.http))
	must(w.t, err)
	w.t.Cleanup(func() { conn.Close() })
	must(w.t, conn.SetDeadline(time.Now().Add(20*time.Second)))
	_, err = io.WriteString(conn, crlf(request))
	must(w.t, err)
	return conn.(*net.TCPConn), bufio.NewReader(conn)
}

// exchange returns what the pod has got, if anything, and the answers that the client has got, without their Date.
func (w *wire) exchange(request, answer string) (asked, answered string) {
	w.t.Helper()
	conn, in := w.open(request, answer)
	defer conn.Close()
	method, _, _ := strings.Cut(request, " ")
	for code := 0; code < 200; {
		resp, err := http.ReadResponse(in, &http.Request{Method: method})
		if err != nil {
			answered += "broken"
			break
		}
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			body = append(body, " broken"...)
		}
		resp.Header.Del("Date")
		code, answered = resp.StatusCode, answered+text(fmt.Sprint(resp.StatusCode), resp.Header, body, resp.Trailer)+"\n"
	}
	select {
	case asked = <-w.got:
	default:
	}
	return asked, strings.TrimSuffix(answered, "\n")
}

// without leaves out the lines that begin so.
func without(message string, prefixes ...string) string {
	return strings.Join(slices.DeleteFunc(strings.Split(message, "\n"), func(line string) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(line, p) })
	}), "\n")
}
