package volumes

import (
	"context"
	"net"
	"net/http"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/host/sockets"
)

// send implements copies.Config.Do.
func (v *Volumes) send(peer string, req *http.Request) (*http.Response, error) {
	base, _, err := v.cfg.Remote.Endpoint(req.Context(), peer)
	if err != nil {
		return nil, err
	}
	req.URL.Host = base.Host
	return (&http.Client{Transport: unhurried(v.cfg.Remote.Transport(peer))}).Do(req)
}

// unhurried has little wait in the kernel to be sent: the line is free whenever the sender makes a pause.
func unhurried(t *http.Transport) *http.Transport {
	const most = 128 << 10
	dial := t.DialContext
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		_ = sockets.SetTCP(conn, unix.TCP_NOTSENT_LOWAT, most) // without it, more waits; what is sent is the same
		return conn, err
	}
	return t
}
