package front

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/net/netutil"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster/lobby"
	"github.com/rundigitalplatform/rookery/internal/host/sockets"
)

const (
	// kubeletRetry is how often a port that another program has is tried again.
	kubeletRetry = 10 * time.Second
	// maxKubeletClients bounds the connections of that port; more wait.
	maxKubeletClients = 256
	// kubeletStrangers is the room of its lobby, in bytes: half of these connections at most.
	kubeletStrangers = 2 << 20
)

// Kubelet is the port at which monitoring looks for the kubelet of every node. All fields but Sockets are required.
type Kubelet struct {
	Self        string
	Port        uint16 // 0: none
	Server      *Server
	Handler     http.Handler
	Certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)
	Sockets     sockets.Stack // nil: the kernel's

	unopened atomic.Pointer[adminwire.Problem] // nil: it is open
}

// Run answers on the port until ctx ends. A port that cannot be opened is said once and stops nothing else.
func (k *Kubelet) Run(ctx context.Context) error {
	if k.Port == 0 {
		<-ctx.Done()
		return nil
	}
	for logged := ""; ; {
		l, err := sockets.OrKernel(k.Sockets).Listen(ctx, net.ListenConfig{}, "tcp", ":"+strconv.Itoa(int(k.Port)))
		if err == nil {
			logged = ""
			k.unopened.Store(nil)
			err = k.Server.Serve(ctx, k.secured(l), k.Handler)
		}
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && err.Error() != logged {
			logged = err.Error()
			k.failed(err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(kubeletRetry):
		}
	}
}

func (k *Kubelet) secured(l net.Listener) net.Listener {
	l = lobby.New(kubeletStrangers).Listener(netutil.LimitListener(l, maxKubeletClients))
	return tls.NewListener(l, &tls.Config{
		MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1"}, GetCertificate: k.Certificate,
		ClientAuth: tls.RequestClientCert, // the API checks it
	})
}

func (k *Kubelet) failed(err error) {
	cure := "set another port with kubelet-port (0 turns it off)"
	if errors.Is(err, syscall.EADDRINUSE) {
		cure = "find the program on that port with `ss -lntp` and stop it (perhaps a kubelet), or " + cure
	}
	k.unopened.Store(&adminwire.Problem{
		ID:   adminwire.PeerID(k.Self, "kubelet-port"),
		What: "monitoring does not find the pods of " + k.Self + ": " + err.Error(), Do: cure,
	})
	k.Server.Log.Warn("monitoring does not find this peer's pods, trying again", "port", k.Port, "err", err, "cure", cure)
}

// Problem says why the port is not open; nil: it is, or there is none. It may be called at any time.
func (k *Kubelet) Problem() *adminwire.Problem { return k.unopened.Load() }
