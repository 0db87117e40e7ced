package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/net/netutil"

	"github.com/rundigitalplatform/rookery/cluster/lobby"
	"github.com/rundigitalplatform/rookery/peer/admin"
)

const (
	// kubeletRetry is how often a port that another program has is tried again.
	kubeletRetry = 10 * time.Second
	// maxKubeletClients bounds the connections of that port; more wait.
	maxKubeletClients = 256
	// kubeletStrangers is the room of its lobby, in bytes: half of these connections at most.
	kubeletStrangers = 2 << 20
)

// serveKubelet answers where monitoring looks for the kubelet of every node, until ctx ends.
// A port that cannot be opened is said once and stops nothing else.
func (p *Peer) serveKubelet(ctx context.Context) error {
	if p.cfg.Ports.Kubelet == 0 {
		<-ctx.Done()
		return nil
	}
	h := p.admitting(p.api.Kubelet(p.id.Name(), p.agent.Handler()))
	for logged := ""; ; {
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort("", strconv.Itoa(int(p.cfg.Ports.Kubelet))))
		if err == nil {
			logged = ""
			p.unopened.Store(nil)
			err = p.serveOn(ctx, tls.NewListener(lobby.New(kubeletStrangers).Listener(netutil.LimitListener(l, maxKubeletClients)), &tls.Config{
				MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1"}, GetCertificate: p.id.GetCertificate,
				ClientAuth: tls.RequestClientCert, // the API checks it
			}), h)
		}
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && err.Error() != logged {
			logged = err.Error()
			cure := "set another port with kubelet-port (0 turns it off)"
			if errors.Is(err, syscall.EADDRINUSE) {
				cure = "see who has it with `ss -lntp` and stop it (perhaps a kubelet), or " + cure
			}
			p.unopened.Store(&admin.Problem{
				ID: admin.PeerID(p.id.Name(), "kubelet-port"), What: "monitoring does not find the pods of " + p.id.Name() + ": " + logged, Do: cure,
			})
			p.log.Warn("monitoring does not find this peer's pods, trying again", "port", p.cfg.Ports.Kubelet, "err", err, "cure", cure)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(kubeletRetry):
		}
	}
}

// kubeletPort is what the Node names: that of a kubelet, or else the peer port, which peers ask.
func (p *Peer) kubeletPort() int32 {
	if p.cfg.Ports.Kubelet == 0 {
		return int32(p.cfg.Ports.API)
	}
	return int32(p.cfg.Ports.Kubelet)
}
