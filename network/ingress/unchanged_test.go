package ingress

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"
)

func TestTargetsAreUnchanged(t *testing.T) {
	w := newWire(t)
	for _, tt := range []struct{ host, target, want string }{ // "": as it was sent
		{"a", "/a%2Fb/%2f//c/./../d;e=f,g", ""},
		{"a", "//a%2Fb", ""},
		{"a", "/%7e%41/~A%25", ""},
		{"a", `/a%2Fb|{c}"é^`, ""},
		{"a", "/?", ""},
		{"a", "/?b=%zz&a=1;c&&d=+%20|", ""},
		{"a", `/a%2Fb#/..\c`, "/a%2Fb%23/..%5Cc"},
		{"a", "http://a.example/a%2Fb?c", "/a%2Fb?c"},
		{"a", "x:admin", "/"},
		{"gw", "/strip/projects/a%2Fb", "/projects/a%2Fb"},
		{"gw", "/strip/a//b/%7e|/?c=%2F&", "/a//b/%7e|/?c=%2F&"},
		{"gw", "/strip//a", "//a"},
		{"gw", "/strip", "/"},
		{"gw", "//v1//%61pi/a%2Fb", "/base/a%2Fb"},
		{"gw", "/v1%2Fapi%2Fa%2Fb", "/base/a%2Fb"},
		{"gw", "/v1/api/../../v1/api/a%2Fb", "/base/a%2Fb"}, // nothing climbs out of /base
		{"gw", "/v1/api/%2e%2e%2Fapi/a", "/base/a"},
		{"gw", "/full/x?y", "/a%2Fb?y"},
		{"groups", "/app/a%2Fb//c%3Fd?e&", "/a%2Fb//c%3Fd?e&"},
		{"query", "/app/a%26b=c?&d&", "/index?page=a%26b%3Dc&&d&"},
		{"strip", "/app/a%2Fb//c", "/a%2Fb//c"},
	} {
		for _, method := range []string{"GET", "DELETE"} { // which go different ways
			got, _ := w.exchange(fmt.Sprintf("%s %s HTTP/1.1\nHost: %s.example\n\n", method, tt.target, tt.host), "")
			if got, _, _ = strings.Cut(got, "\n"); got != method+" "+cmp.Or(tt.want, tt.target) {
				t.Errorf("%s %s arrives as %q, want %s", tt.host, tt.target, got, cmp.Or(tt.want, tt.target))
			}
		}
	}
	for host, want := range map[string]string{"gw": "/new/a%2Fb//%7C?c", "secure": "/moved/a%2Fb//%7C?c"} {
		if _, got := w.exchange("GET /moved/a%2Fb//|?c HTTP/1.1\nHost: "+host+".example\n\n", ""); !strings.Contains(got+"\n", want+"\n") {
			t.Errorf("%s redirects with\n%s\nwant %s", host, got, want)
		}
	}
}

func TestRequestsAreUnchanged(t *testing.T) {
	w := newWire(t)
	const get, post, chunks = "GET / HTTP/1.1\nHost: a.example\n", "POST / HTTP/1.1\nHost: a.example\n", "Transfer-Encoding: chunked\n"
	for _, tt := range []struct{ name, request, want string }{
		{"nothing is added", get + "\n", "GET /\nHost: a.example"},
		{"values", get + "B: 2\nA:\nB: 1, 1\nC_d: é\nCookie: a=1\nCookie: b=2\n\n", "GET /\nA: \nB: 2\nB: 1, 1\nC_d: é\nCookie: a=1\nCookie: b=2\nHost: a.example"},
		{"the host", "GET / HTTP/1.1\nHost: A.Example.:80\n\n", "GET /\nHost: A.Example.:80"},
		{"an odd method", "pUrge / HTTP/1.1\nHost: a.example\nUser-Agent: x\n\n", "pUrge /\nHost: a.example\nUser-Agent: x"},
		{"a body for GET", get + "Content-Length: 2\n\nhi", "GET /\nContent-Length: 2\nHost: a.example\n\nhi"},
		{"an empty body", post + "Content-Length: 0\n\n", "POST /\nContent-Length: 0\nHost: a.example"},
		{"hop by hop", get + "Connection: a, close\nA: 1\nKeep-Alive: 1\nProxy-Authorization: x\nTE: gzip, trailers\nUpgrade: x\n\n", "GET /\nHost: a.example\nTe: trailers"},
		{"no switch to h2c", get + "Connection: Upgrade, HTTP2-Settings\nUpgrade: h2c\nHTTP2-Settings: AA\n\n", "GET /\nHost: a.example"},
		{"trailers", post + chunks + "Trailer: Sum\n\n2\nhi\n0\nSum: 1\nSum: 2\n\n", "POST /\nHost: a.example\n\nhi\nSum: 1\nSum: 2"},
		{"trailers that were not announced", post + chunks + "\n2\nhi\n0\nSum: 1\n\n", "POST /\nHost: a.example\n\nhi\nSum: 1"},
		{"trailers alone", get + chunks + "Trailer: Sum\n\n0\nSum: 1\n\n", "GET /\nHost: a.example\nSum: 1"},
		{"what is no trailer", post + chunks + "\n0\nSum: 1\nHost: b\nAuthorization: x\nForwarded: for=x\n\n", "POST /\nHost: a.example\nSum: 1"},
		{"Expect", post + "Expect: 100-continue\nContent-Length: 2\n\nhi", "POST /\nContent-Length: 2\nExpect: 100-continue\nHost: a.example\n\nhi"},
		{"the pod's password", get + "Authorization: Basic YTpi\n\n", "GET /\nAuthorization: Basic YTpi\nHost: a.example"},
		{"the Ingress's password", "GET / HTTP/1.1\nHost: login.example\nAuthorization: Basic YW5uOnBhc3N3b3Jk\n\n", "GET /\nHost: login.example"},
	} {
		if got, _ := w.exchange(tt.request, ""); without(got, "X-Forwarded-", "X-Real-Ip") != tt.want {
			t.Errorf("%s: the pod got\n%s\nwant\n%s", tt.name, got, tt.want)
		}
	}
	// A mirror gets the same.
	first, _ := w.exchange("GET /mirrored/a%2Fb| HTTP/1.1\nHost: gw.example\nX-Forwarded-For: 192.0.2.6\nConnection: a\nA: 1\n\n", "")
	if second := <-w.got; first != second {
		t.Errorf("pod and mirror got\n%s\nand\n%s", first, second)
	}
}

// What a client sends by HTTP/2 reaches a pod that speaks HTTP/1.1.
func TestRequestsByHTTP2(t *testing.T) {
	w := newWire(t)
	req, err := http.NewRequestWithContext(t.Context(), "POST", "https://a.example/?a b", bytes.NewReader([]byte("hi")))
	must(t, err)
	req.Header, req.Trailer = http.Header{"User-Agent": {""}, "Accept-Encoding": {"br"}}, http.Header{"Sum": {"1"}}
	w.answers <- "HTTP/1.1 200 OK\nTransfer-Encoding: chunked\n\n6\n<html>\n0\nSum: 2\n\n"
	resp, err := w.transport().RoundTrip(req)
	must(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must(t, err)
	if got := without(text(resp.Proto, resp.Header, body, resp.Trailer), "Date"); got != "HTTP/2.0\n\n<html>\nSum: 2" {
		t.Fatalf("the client got\n%s", got)
	}
	if got := without(<-w.got, "X-"); got != "POST /?a%20b\nAccept-Encoding: br\nHost: a.example\n\nhi\nSum: 1" {
		t.Errorf("the pod got\n%s", got)
	}
}

func TestAnswersAreUnchanged(t *testing.T) {
	w := newWire(t)
	const good, chunks = "HTTP/1.1 200 OK\n", "Transfer-Encoding: chunked\n"
	for _, tt := range []struct{ name, answer, want string }{
		{"no type", good + "Content-Length: 6\n\n<html>", "200\nContent-Length: 6\n\n<html>"},
		{"no type and no length", good + chunks + "\n6\n<html>\n0\n\n", "200\n\n<html>"},
		{"ended by the connection", "HTTP/1.0 200 OK\n\n<html>EOF", "200\n\n<html>"},
		{"values", "HTTP/1.1 799 Odd\nSet-Cookie: b\nSet-Cookie: a\nA:\nLocation: //x/../%2F\nContent-Length: 0\n\n", "799\nA: \nContent-Length: 0\nLocation: //x/../%2F\nSet-Cookie: b\nSet-Cookie: a"},
		{"compressed", good + "Content-Encoding: gzip\nContent-Length: 2\n\nno", "200\nContent-Encoding: gzip\nContent-Length: 2\n\nno"},
		{"not modified", "HTTP/1.1 304 Not Modified\nContent-Type: a/b\nEtag: x\n\n", "304\nContent-Type: a/b\nEtag: x"},
		{"hop by hop", good + "Connection: a\nA: 1\nKeep-Alive: 1\nContent-Length: 0\n\n", "200\nContent-Length: 0"},
		{"trailers", good + chunks + "Trailer: A\nA: 0\n\n2\nhi\n0\nA: 1\nB: 2\n\n", "200\nA: 0\n\nhi\nA: 1\nB: 2"},
		{"a space before the colon", "HTTP/1.1 103 Early Hints\nLink : </a>\n\n" + good + chunks + "X-A: 1\nx-a  : 2\n\n0\nB : 3\n\n",
			"103\nLink: </a>\n200\nX-A: 1\nX-A: 2\nB: 3"},
		{"such a space in the framing", good + chunks + "Content-Length : 1\nKeep-Alive : 1\n\n2\nhi\n0\n\n", "200\n\nhi"},
		{"trailers alone", good + chunks + "\n0\nB: 2\n\n", "200\nB: 2"},
		{"early hints", "HTTP/1.1 103 Early Hints\nLink: </a>\n\nHTTP/1.1 204 No Content\nA: 1\n\n", "103\nLink: </a>\n204\nA: 1"},
		{"no status", "HTTP/1.1 099 Odd\nContent-Length: 0\n\n", "502\nContent-Length: 30\nContent-Type: text/plain; charset=utf-8\nX-Content-Type-Options: nosniff\n\nthe service cannot be reached\n"},
		{"short of its length", good + "Content-Length: 9\n\nhiEOF", "200\nContent-Length: 9\n\nhi broken"},
		{"short of its last chunk", good + chunks + "\n2\nhi\nEOF", "200\n\nhi broken"},
	} {
		for _, method := range []string{"GET", "POST"} {
			if _, got := w.exchange(method+" / HTTP/1.1\nHost: a.example\n\n", tt.answer); got != tt.want {
				t.Errorf("%s, %s: the client got\n%s\nwant\n%s", tt.name, method, got, tt.want)
			}
		}
	}
	if _, got := w.exchange("HEAD / HTTP/1.1\nHost: a.example\n\n", good+"Content-Length: 9\n\n"); got != "200\nContent-Length: 9" {
		t.Errorf("HEAD: the client got\n%s", got)
	}
	if _, got := w.exchange("GET / HTTP/1.0\nHost: a.example\n\n", "HTTP/1.1 103 Early Hints\n\nHTTP/1.1 204 No Content\n\n"); got != "204" {
		t.Errorf("a client of HTTP/1.0 got\n%s", got)
	}
}

// What has come of an answer does not wait for the rest.
func TestAnswersAreNotHeldBack(t *testing.T) {
	w := newWire(t)
	for _, tt := range []struct{ method, answer, want string }{
		{"GET", "Content-Length: 9\n\n", ""},
		{"GET", "Content-Length: 9\n\nhi", "hi"},
		{"POST", "Content-Length: 9\n\nhi", "hi"},
		{"GET", "Transfer-Encoding: chunked\n\n", ""},
		{"POST", "Transfer-Encoding: chunked\n\n", ""},
		{"GET", "Transfer-Encoding: chunked\n\n2\nhi\n", "hi"},
	} {
		conn, in := w.open(tt.method+" / HTTP/1.1\nHost: a.example\n\n", "HTTP/1.1 200 OK\n"+tt.answer)
		resp, err := http.ReadResponse(in, nil)
		must(t, err)
		got := make([]byte, len(tt.want))
		if _, err := io.ReadFull(resp.Body, got); err != nil || string(got) != tt.want {
			t.Errorf("%+v: %q, %v", tt, got, err)
		}
		conn.Close()
	}
}

// Bytes that follow the request at once arrive, and a side that has said all still hears the other.
func TestUpgradesLoseNothing(t *testing.T) {
	w := newWire(t)
	const request = "GET / HTTP/1.1\nHost: a.example\nConnection: keep-alive, Upgrade\nUpgrade: echo\n\n"
	conn, in := w.open(request+"early", "HTTP/1.1 101 Switching Protocols\nConnection: Upgrade\nUpgrade: echo\n\nhello, ")
	resp, err := http.ReadResponse(in, nil)
	must(t, err)
	must(t, conn.CloseWrite())
	if got, err := io.ReadAll(in); resp.StatusCode != 101 || err != nil || string(got) != "hello, early and goodbye" {
		t.Errorf("%s, %q, %v", resp.Status, got, err)
	}
	if _, got := w.exchange(request, "HTTP/1.1 101 Switching Protocols\nConnection: Upgrade\nUpgrade: other\n\n"); !strings.HasPrefix(got, "502") {
		t.Errorf("a switch to another protocol: %s", got)
	}
}

func TestBothTimeoutsOfARoute(t *testing.T) {
	w := newWire(t)
	for _, path := range []string{"/both", "/endless", "/whole"} {
		w.exchange("GET / HTTP/1.1\nHost: a.example\n\n", "") // leaves a connection, from which a timeout is no reason to ask again
		if _, got := w.exchange("GET "+path+" HTTP/1.1\nHost: gw.example\n\n", "SILENCE"); !strings.HasPrefix(got, "504") {
			t.Errorf("%s: %s", path, got)
		}
		select {
		case <-w.answers: // under load the time was over before the pod was asked
		default:
		}
	}
}

func TestWhatIsSaidOfTheWay(t *testing.T) {
	stranger, behind := newWire(t), newWire(t, netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("10.0.0.0/8"))
	const all = "Forwarded: for=192.0.2.1\nX-Forwarded-For: 192.0.2.1\nX-Forwarded-Host: b\nX-Forwarded-Port: 1\nX-Forwarded-Proto: https\nX-Real-IP: 192.0.2.2\n"
	for _, tt := range []struct {
		*wire
		host, said, want string // Forwarded, X-Forwarded-For, -Host, -Port, -Proto, X-Real-IP
	}{
		{stranger, "a.example", all, fmt.Sprintf("127.0.0.1|a.example|%d|http|127.0.0.1", stranger.http)},
		{behind, "a.example", "", fmt.Sprintf("127.0.0.1|a.example|%d|http|127.0.0.1", behind.http)},
		{behind, "a.example", all, "for=192.0.2.1|192.0.2.1, 127.0.0.1|b|1|https|192.0.2.2"},
		{behind, "a.example", "X-Forwarded-For: 192.0.2.6, 192.0.2.1\nX-Forwarded-For: 10.0.0.1\nX-Forwarded-Proto: https\n",
			"192.0.2.6, 192.0.2.1, 10.0.0.1, 127.0.0.1|a.example|443|https|192.0.2.1"},
		{behind, "a.example", "X-Forwarded-For: 192.0.2.1\n", "192.0.2.1, 127.0.0.1|a.example|80|http|192.0.2.1"},
		{behind, "a.example:8443", "X-Forwarded-Proto: https\n", "127.0.0.1|a.example:8443|8443|https|127.0.0.1"},
		{behind, "a.example:81", "X-Forwarded-Host: b:82\n", "127.0.0.1|b:82|82|http|127.0.0.1"},
	} {
		got, _ := tt.exchange("GET / HTTP/1.1\nHost: "+tt.host+"\n"+tt.said+"\n", "")
		var values []string
		for line := range strings.SplitSeq(without(got, "GET", "Host"), "\n") {
			_, value, _ := strings.Cut(line, ": ")
			values = append(values, value)
		}
		if got := strings.Join(values, "|"); got != tt.want {
			t.Errorf("with\n%sthe pod got %s, want %s", tt.said, got, tt.want)
		}
	}
}
