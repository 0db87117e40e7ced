package cluster

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	"github.com/rundigitalplatform/rookery/cluster/lobby"
)

// maxPlainRequest has room for the cookies that a browser keeps for other ports of the machine.
const maxPlainRequest = 32 << 10

// redirectPlainHTTP sends a client that begins with GET or HEAD to https, and is an error then: a browser takes
// PEER:6443 for http. Any other connection is left as it came.
func redirectPlainHTTP(conn net.Conn) error {
	if first, err := lobby.Peek(conn); err != nil || first != 'G' && first != 'H' {
		return err
	}
	r, err := http.ReadRequest(bufio.NewReader(io.LimitReader(conn, maxPlainRequest)))
	if err != nil {
		return fmt.Errorf("read a request without TLS: %w", err)
	}
	to := url.URL{Scheme: "https", Host: cmp.Or(r.Host, conn.LocalAddr().String()), Path: r.URL.Path, RawQuery: r.URL.RawQuery}
	answer := http.Response{
		StatusCode: http.StatusFound, ProtoMajor: 1, ProtoMinor: 1, Close: true, Header: http.Header{"Location": {to.String()}},
	}
	return cmp.Or(answer.Write(conn), errors.New("a request without TLS was redirected"))
}
