package ingress

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/internal/host/sockets"
)

const (
	// rebindEvery is how often a taken port is tried again.
	rebindEvery = 5 * time.Second
	// drain is how long requests under way may take when the ports are closed.
	drain = 10 * time.Second
	// drainUpgraded is what WebSockets get after that. They seldom end by themselves, and new clients wait meanwhile.
	drainUpgraded = time.Second
	// maxClients bounds the connections of a port; more wait.
	maxClients = 8192
)

// errUnwanted closes a port at once, since its number may be opened again with or without TLS.
var errUnwanted = errors.New("the port is not wanted any more")

// openPorts are those that are open, or shall be. The zero value is none. It is for one goroutine.
type openPorts struct {
	end     map[portKey]context.CancelCauseFunc
	running sync.WaitGroup
}

// portKey tells ports apart. One that gets or loses TLS is another one.
type portKey struct {
	port uint16
	tls  bool
}

// set opens and closes ports, so that these are open. They outlast ctx, until close.
func (o *openPorts) set(ctx context.Context, want map[portKey]*openPort) {
	for key, end := range o.end {
		if want[key] == nil {
			end(errUnwanted)
			delete(o.end, key)
		}
	}
	for key, d := range want {
		if o.end[key] != nil {
			continue
		}
		if o.end == nil {
			o.end = map[portKey]context.CancelCauseFunc{}
		}
		ctx, end := context.WithCancelCause(context.WithoutCancel(ctx))
		o.end[key] = end
		o.running.Go(func() { d.serve(ctx) })
	}
}

// close closes all, and waits until they have drained.
func (o *openPorts) close() {
	for _, end := range o.end {
		end(nil)
	}
	o.running.Wait()
	o.end = nil
}

// openPort is one port of the proxy, or shall be.
type openPort struct {
	sockets sockets.Stack
	port    uint16
	shared  bool        // by Ingresses and Gateways; else it is one Gateway's
	tls     *tls.Config // nil: none
	handler http.Handler
	logger  *slog.Logger
	opened  func(port uint16, open bool)
	faults  *Faults
}

// serve opens the port, again and again while somebody else has it, and serves until ctx
// ends. That it cannot be opened is said and stops nothing else.
func (d *openPort) serve(ctx context.Context) {
	defer d.faults.set(d, nil)
	for logged := ""; ctx.Err() == nil; {
		l, err := listen(ctx, d.sockets, d.port)
		if err == nil {
			logged = ""
			d.faults.set(d, nil)
			d.opened(d.port, true)
			err = d.accept(ctx, limit(l, maxClients))
		}
		d.opened(d.port, false)
		if ctx.Err() != nil {
			return
		}
		d.faults.set(d, []Fault{{Port: d.port, Message: err.Error(), Cure: d.cure(err)}})
		if err.Error() != logged {
			logged = err.Error()
			d.logger.Error("this peer does not serve HTTP on this port, trying again", "port", d.port, "err", err, "cure", d.cure(err))
		}
		select {
		case <-ctx.Done():
		case <-time.After(rebindEvery):
		}
	}
}

func listen(ctx context.Context, stack sockets.Stack, port uint16) (net.Listener, error) {
	var lc net.ListenConfig
	lc.SetMultipathTCP(false) // which takes no socket filter: see ignoreSYN
	return stack.Listen(ctx, lc, "tcp", ":"+strconv.Itoa(int(port)))
}

func (d *openPort) cure(err error) string {
	other := "set another port with ingress-http or ingress-https (0 turns it off)"
	if !d.shared {
		other = "delete the Gateway's Service, which then gets another node port"
	}
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Sprintf("see who has it with `ss -lntp sport = :%d` and stop it, or %s", d.port, other)
	case errors.Is(err, syscall.EACCES), errors.Is(err, syscall.EPERM):
		return "run as root or give the binary CAP_NET_BIND_SERVICE"
	}
	return other
}

func (d *openPort) accept(ctx context.Context, port *limited) error {
	var fresh newcomers
	srv := &http.Server{
		Handler: d.handler, TLSConfig: d.tls, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		ErrorLog: slog.NewLogLogger(d.logger.Handler(), slog.LevelDebug), ConnState: fresh.note,
	}
	srv.Protocols = new(http.Protocols)
	srv.Protocols.SetHTTP1(true)
	srv.Protocols.SetHTTP2(true)
	srv.Protocols.SetUnencryptedHTTP2(true) // gRPC without TLS
	// The server forgets connections that are upgraded, as WebSockets are.
	var clients conns
	l := listener{port, &clients, d.tls != nil}
	ended := make(chan error, 1)
	go func() {
		if d.tls != nil {
			ended <- srv.ServeTLS(l, "", "")
		} else {
			ended <- srv.Serve(l)
		}
	}()
	d.logger.Info("HTTP is served", "port", d.port, "tls", d.tls != nil)
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	if !errors.Is(context.Cause(ctx), errUnwanted) {
		if err := fresh.quiesce(port.Listener); err != nil {
			d.logger.Warn("clients that connect just now may be reset", "port", d.port, "err", err)
		}
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), drain)
	defer cancel()
	err := srv.Shutdown(grace)
	if err != nil {
		err = srv.Close()
	}
	<-ended
	grace, cancel = context.WithTimeout(grace, drainUpgraded)
	defer cancel()
	clients.end(grace)
	return err
}
