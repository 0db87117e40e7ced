package lab

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// API returns a client of the first peer's API that speaks from the machine beside
// the peers. It has no rate limit: kubectl in a host costs a quarter of a second a call.
func (l *Lab) API() (kubernetes.Interface, error) {
	return l.client(Client, filepath.Join(l.HostDir(Client), "admin.kubeconfig"), time.Minute)
}

// APIOn is as API, of any peer, and speaks from that peer's own machine: also while it is cut off.
func (l *Lab) APIOn(host string) (kubernetes.Interface, error) {
	return l.client(host, filepath.Join(l.HostDir(host), "rookery", "admin.kubeconfig"), time.Minute)
}

// Watcher is as APIOn, but its requests do not end after a minute.
func (l *Lab) Watcher(host string) (kubernetes.Interface, error) {
	return l.client(host, filepath.Join(l.HostDir(host), "rookery", "admin.kubeconfig"), 0)
}

// ConfigOn is what the client of APIOn is made of.
func (l *Lab) ConfigOn(host string) (*rest.Config, error) {
	return l.restConfig(host, filepath.Join(l.HostDir(host), "rookery", "admin.kubeconfig"), time.Minute)
}

func (l *Lab) client(from, kubeconfig string, timeout time.Duration) (kubernetes.Interface, error) {
	cfg, err := l.restConfig(from, kubeconfig, timeout)
	if err != nil {
		return nil, err
	}
	return kubernetes.NewForConfig(cfg)
}

func (l *Lab) restConfig(from, kubeconfig string, timeout time.Duration) (*rest.Config, error) {
	cfg, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("read the kubeconfig of %s: %w", from, err)
	}
	cfg.QPS, cfg.Timeout = -1, timeout
	cfg.WarningHandlerWithContext = warnings{}
	cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		return l.DialFrom(ctx, from, network, address)
	}
	return cfg, nil
}

// warnedKey is where [WithWarnings] has its function.
type warnedKey struct{}

// WithWarnings returns a context for requests whose answers' warnings go to f, and not to the log.
func WithWarnings(ctx context.Context, f func(text string)) context.Context {
	return context.WithValue(ctx, warnedKey{}, f)
}

type warnings struct{}

// HandleWarningHeaderWithContext implements [rest.WarningHandlerWithContext].
func (warnings) HandleWarningHeaderWithContext(ctx context.Context, code int, agent, text string) {
	if f, ok := ctx.Value(warnedKey{}).(func(string)); ok {
		f(text)
		return
	}
	rest.WarningLogger{}.HandleWarningHeader(code, agent, text)
}

// DialFrom connects from a host's network namespace to an address that is no name.
func (l *Lab) DialFrom(ctx context.Context, host, network, address string) (conn net.Conn, err error) {
	err = l.inNetwork(host, func() (err error) {
		conn, err = (&net.Dialer{}).DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

// ListenPacketOn listens in a host's network namespace, for a server of this process that is
// on that machine for all others.
func (l *Lab) ListenPacketOn(ctx context.Context, host, network, address string) (conn net.PacketConn, err error) {
	err = l.inNetwork(host, func() (err error) {
		conn, err = (&net.ListenConfig{}).ListenPacket(ctx, network, address)
		return err
	})
	return conn, err
}

// ListenOn is [Lab.ListenPacketOn] for TCP.
func (l *Lab) ListenOn(ctx context.Context, host, address string) (listener net.Listener, err error) {
	err = l.inNetwork(host, func() (err error) {
		listener, err = (&net.ListenConfig{}).Listen(ctx, "tcp", address)
		return err
	})
	return listener, err
}

// inNetwork runs what in a host's network namespace, in which sockets stay that it opens.
func (l *Lab) inNetwork(host string, what func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // for good: the thread ends with the goroutine, in the other namespace as it is
		ns, err := os.Open("/run/netns/" + l.netns(host))
		if err != nil {
			done <- err
			return
		}
		defer ns.Close()
		if err = unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err == nil {
			err = what()
		}
		done <- err
	}()
	return <-done
}
